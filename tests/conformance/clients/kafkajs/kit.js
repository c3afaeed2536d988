// Clients with the common settings of all checks, and the codecs that kafkajs loads as plug-ins.
'use strict'

const { readFileSync } = require('fs')
const { CompressionCodecs, CompressionTypes, Kafka, logLevel } = require('kafkajs')
const SnappyCodec = require('kafkajs-snappy')
const lz4 = require('lz4js')
const xxhash = require('lz4js/xxh32')
const { ZstdCodec } = require('zstd-codec')
const { require: demand, same, until } = require('./report')

// The addresses of all brokers; every topic has a replica on each.
const BROKERS = process.env.KLAMM_BROKERS.split(',').sort()

// TLS and the login, as far as the protocol of the broker's listener has them.
function security(env) {
  const file = (name) => env[name] && readFileSync(env[name])
  return {
    ssl: env.KLAMM_CA && { ca: file('KLAMM_CA'), cert: file('KLAMM_CERTIFICATE'), key: file('KLAMM_KEY') },
    sasl: env.KLAMM_MECHANISM && {
      mechanism: env.KLAMM_MECHANISM.toLowerCase(), username: env.KLAMM_USER, password: env.KLAMM_PASSWORD,
    },
  }
}

const connection = { brokers: [process.env.KLAMM_BOOTSTRAP], ...security(process.env), logLevel: logLevel.NOTHING }
const withDefaults = new Kafka(connection)
const kafka = new Kafka({
  ...connection,
  clientId: 'kafkajs-checks',
  retry: { initialRetryTime: 50, maxRetryTime: 200, retries: 200 },
})
const admin = kafka.admin()
let names = 0

async function installCodecs() {
  const zstd = await new Promise((resolve) => ZstdCodec.run((found) => resolve(new found.Simple())))
  CompressionCodecs[CompressionTypes.Snappy] = SnappyCodec
  CompressionCodecs[CompressionTypes.LZ4] = () => ({
    compress: async (encoder) => independent(Buffer.from(lz4.compress(encoder.buffer))),
    decompress: async (buffer) => Buffer.from(lz4.decompress(buffer)),
  })
  CompressionCodecs[CompressionTypes.ZSTD] = () => ({
    compress: async (encoder) => Buffer.from(zstd.compress(encoder.buffer, 3)),
    decompress: async (buffer) => Buffer.from(zstd.decompress(buffer)),
  })
}

// Kafka accepts only frames with independent blocks. The library marks its frames as dependent
// although they have a single block, so this sets the flag and the checksum of the header.
function independent(frame) {
  frame[4] |= 0x20
  frame[6] = (xxhash.hash(0, frame, 4, 2) >> 8) & 0xff
  return frame
}

async function create(topic, partitions, configs = {}) {
  const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
  return admin.createTopics({
    waitForLeaders: true,
    topics: [{ topic, numPartitions: partitions, replicationFactor: BROKERS.length, configEntries }],
  })
}

// Creates a topic with a unique name.
async function topic(partitions, configs) {
  const name = `topic-${++names}`
  await create(name, partitions, configs)
  return name
}

async function fill(topic, messages, { acks = -1, codec = 0, ...options } = {}) {
  const producer = kafka.producer(options)
  await producer.connect()
  try {
    return await producer.send({ topic, acks, compression: codec, messages })
  } finally {
    await producer.disconnect()
  }
}

// Fences the earlier producers with this id as soon as it begins a transaction.
async function transactional(transactionalId) {
  const producer = kafka.producer({ transactionalId, idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  return producer
}

// A member that collects the records it reads; `assigned` contains its partitions.
async function join(groupId, topic, { from, readUncommitted = false } = {}) {
  const consumer = kafka.consumer({
    groupId, sessionTimeout: 6000, heartbeatInterval: 300, maxWaitTimeInMs: 100,
    rebalanceTimeout: 10_000, readUncommitted,
  })
  const member = { consumer, records: [], assigned: [] }
  const seen = new Set()
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    member.assigned = (payload.memberAssignment[topic] || []).sort()
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message }) => {
      // Without a commit, the member reads the same records again after each rebalance.
      const place = `${partition}:${message.offset}`
      if (!seen.has(place)) member.records.push({ partition, ...message })
      seen.add(place)
    },
  })
  if (from !== undefined) consumer.seek({ topic, partition: 0, offset: String(from) })
  return member
}

async function read(member, count) {
  await until(`${count} records`, () => member.records.length >= count)
  same(count, member.records.length, 'records')
  return member.records
}

// Reads a whole topic with a new group.
async function readAll(topic, count, options) {
  const member = await join(`reader-${++names}`, topic, options)
  try {
    return await read(member, count)
  } finally {
    await member.consumer.disconnect()
  }
}

async function refused(type, action) {
  try {
    await action()
  } catch (error) {
    // Some errors are wrapped: they are the cause of an error about retries.
    const found = [error, error.cause, ...(error.errors || [])].map((one) => one && one.type)
    demand(found.includes(type), `expected ${type} but found ${error.stack}`)
    return
  }
  throw new Error(`it worked but should be ${type}`)
}

const values = (count) =>
  Array.from({ length: count }, (_, i) => ({ value: `value-${i}-${'abcdefgh'.repeat(i % 20)}` }))

const text = (records) => records.map((record) => record.value.toString())

module.exports = {
  BROKERS, admin, create, fill, installCodecs, join, kafka, read, readAll, refused, text, topic, transactional, values,
  withDefaults,
}
