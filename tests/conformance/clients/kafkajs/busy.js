// Checks of kafkajs at full speed, with its default settings. The key of a record is its number.
'use strict'

const { readFileSync } = require('fs')
const { require: demand, same, until } = require('./report')
const kit = require('./kit')

const PARTITIONS = 3
const RECORDS = 10_000
const TRANSACTIONS = 10
const TRANSACTION_RECORDS_MAX = 3_000
const TRANSACTION_MS = 100
// The library leaves batching to its user.
const RECORDS_PER_SEND = 100
const VALUE = 'v'.repeat(1000)

async function send(sender, topic, first) {
  const messages = Array.from({ length: RECORDS_PER_SEND }, (_, i) => ({ key: String(first + i), value: VALUE }))
  await sender.send({ topic, messages })
  return first + RECORDS_PER_SEND
}

async function read(topic, count) {
  const consumer = kit.withDefaults.consumer({ groupId: `busy-${topic}` })
  const records = []
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ partition, message }) => { records.push({ partition, key: String(message.key) }) },
  })
  try {
    await until(`${count} records`, () => records.length >= count)
  } finally {
    // Not awaited, because the last fetch takes 5 s.
    consumer.disconnect().catch(() => {})
  }
  same(count, records.length, 'records')
  return records
}

async function eachOnce(topic, count) {
  const last = new Map()
  // A key has one partition, so rising numbers in each rule out duplicates.
  for (const { partition, key } of await read(topic, count)) {
    demand((last.get(partition) ?? -1) < Number(key), `${key} follows ${last.get(partition)}`)
    last.set(partition, Number(key))
  }
}

async function readLog(topic) {
  const keys = readFileSync(`${process.env.KLAMM_SCRATCH}/${topic}.keys`, 'utf8').trim().split('\n')
  same(keys, (await read(topic, keys.length)).map((record) => record.key), 'keys')
}

module.exports = {
  async 'busy/idempotent'() {
    const topic = await kit.topic(PARTITIONS)
    const producer = kit.withDefaults.producer({ idempotent: true })
    await producer.connect()
    for (let sent = 0; sent < RECORDS;) sent = await send(producer, topic, sent)
    await producer.disconnect()
    await eachOnce(topic, RECORDS)
  },

  async 'busy/transactional'() {
    const topic = await kit.topic(PARTITIONS)
    const producer = kit.withDefaults.producer({ transactionalId: 'busy', idempotent: true })
    await producer.connect()
    let sent = 0
    for (let i = 0; i < TRANSACTIONS; i++) {
      const transaction = await producer.transaction()
      const [limit, deadline] = [sent + TRANSACTION_RECORDS_MAX, Date.now() + TRANSACTION_MS]
      do sent = await send(transaction, topic, sent)
      while (sent < limit && Date.now() < deadline)
      await transaction.commit()
    }
    await producer.disconnect()
    await eachOnce(topic, sent)
  },

  'busy/read-compacted': () => readLog('compacted'),
  'busy/read-transactional': () => readLog('transactional'),
}
