// An application with kafka-node 5.0, which writes with Produce 2 and reads with Fetch 2 and ListOffsets 0.
//
//     client.js write BROKERS TOPIC none|gzip     writes the lines of its input
//     client.js read BROKERS TOPIC GROUP COUNT    prints this many values, commits and leaves the group
//     client.js create BROKERS TOPIC

const fs = require("node:fs");
const { promisify } = require("node:util");
const kafka = require("kafka-node");

const [action, kafkaHost, topic, ...rest] = process.argv.slice(2);

const call = (object, method, ...values) => promisify(object[method]).apply(object, values);

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function connect() {
  const client = new kafka.KafkaClient({ kafkaHost }).on("error", fail);
  await new Promise((resolve) => client.once("ready", resolve));
  return client;
}

async function write(codec) {
  const client = await connect();
  const producer = new kafka.HighLevelProducer(client, { requireAcks: -1, ackTimeoutMs: 60_000 });
  await call(client, "refreshMetadata", [topic]);
  const lines = fs.readFileSync(0, "utf8").split("\n").filter(Boolean);
  while (lines.length > 0) {
    await call(producer, "send", [{ topic, messages: lines.splice(0, 10), attributes: codec === "gzip" ? 1 : 0 }]);
  }
}

async function read(groupId, count) {
  const options = { kafkaHost, groupId, fromOffset: "earliest", outOfRangeOffset: "none", autoCommit: false };
  const group = new kafka.ConsumerGroup(options, topic).on("error", fail).on("offsetOutOfRange", fail);
  const values = [];
  await new Promise((resolve) => group.on("message", ({ value }) => values.push(value) === Number(count) && resolve()));
  // The library notes the offsets after it has delivered the whole response.
  await new Promise((resolve) => group.once("done", resolve));
  await call(group, "commit", true);
  await call(group, "close");
  fs.writeSync(1, values.map((value) => `${value}\n`).join(""));
}

async function create() {
  const refusals = await call(await connect(), "createTopics", [{ topic, partitions: 2, replicationFactor: 3 }]);
  if (refusals.length > 0) fail(refusals);
}

({ write, read, create })[action](...rest).then(() => process.exit(0), fail);
