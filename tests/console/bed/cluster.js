// Starts brokers, and runs `klamm` commands against them.

import assert from "node:assert/strict";
import fs from "node:fs";
import { kafkajs } from "./packages.js";
import { BINARY } from "./places.js";
import { freePort } from "./ports.js";
import { Server, run, scratch } from "./process.js";
import { startStore } from "./store.js";
import { eventually } from "./wait.js";

export const ADMIN = { user: "admin", password: "the password of admin" };

/** Short intervals, so that periodic work happens soon. */
const SOON = {
  "klamm.archive.interval.ms": 1000,
  "log.initial.task.delay.ms": 0,
  "log.segment.delete.delay.ms": 0,
  "group.initial.rebalance.delay.ms": 0,
};

/** By default, the balancer moves nothing on a machine whose disk is three quarters full. */
const ANY_DISK = { "klamm.balance.disk.percent": 100 };

const SECURED = {
  "sasl.enabled.mechanisms": "SCRAM-SHA-512",
  "klamm.initial.users": `${ADMIN.user}=SCRAM-SHA-512=[password=${ADMIN.password}]`,
  "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users": `User:${ADMIN.user}`,
  "klamm.cluster.secret": "c2VjcmV0IG9mIHRoZSBjb25zb2xlJ3MgdGVzdHMgMDE=",
};

/** Preparing a cluster may take this long, however impatient the tests are. */
const SETUP_MS = 120_000;

/** One broker, or several that form a cluster. */
export class Cluster {
  /** @type {{id: number, server: Server, settings: object, kafka: string, admin: string, url: string}[]} */
  brokers = [];
  /** The functions that stop other servers and clients of this cluster. */
  #stops = [];
  isSecured = false;

  /** Starts brokers with the ids 1, 2 and so on. In a secured cluster, everybody has to sign in. */
  static async start({ size = 1, isSecured = false, hasStore = false, racks = [], settings = {} } = {}) {
    assert(fs.existsSync(BINARY), "there is no broker to test: run `cargo build --release`, or set KLAMM_BINARY");
    const cluster = new Cluster();
    cluster.isSecured = isSecured;
    const store = hasStore ? await startStore() : null;
    if (store) cluster.#stops.push(() => store.server.kill());
    const common = { ...SOON, ...ANY_DISK, ...(isSecured && SECURED), ...store?.settings, ...settings };
    const peers = await Promise.all(Array.from({ length: size }, async () => `127.0.0.1:${await freePort()}`));
    const starts = peers.map(async (peer, index) => {
      const own = { "klamm.peer.listener": peer, "klamm.seed.brokers": peers.join(","), "node.id": index + 1 };
      const rack = racks[index] && { "broker.rack": racks[index] };
      return startBroker(index + 1, isSecured, { ...common, ...rack, ...(size > 1 && own) });
    });
    cluster.brokers = await Promise.all(starts);
    if (size > 1) await eventually(() => cluster.klamm(["cluster", "health"]), SETUP_MS);
    return cluster;
  }

  /** The address of the first broker's console. */
  get url() {
    return this.brokers[0].url;
  }

  get #registryUrl() {
    return `http://${this.brokers[0].settings["klamm.registry.listeners"]}`;
  }

  /** Runs a command as the administrator, and returns its output. */
  klamm(words, input) {
    const alive = this.brokers.filter((broker) => !broker.server.child.killed);
    const environment = {
      KLAMM_BOOTSTRAP: alive.map((broker) => broker.kafka).join(","),
      KLAMM_ADMIN: alive.map((broker) => broker.admin).join(","),
      KLAMM_HTTP: new URL(this.url).host,
      KLAMM_REGISTRY: this.#registryUrl,
    };
    const login = [
      "security.protocol=SASL_PLAINTEXT",
      "sasl.mechanisms=SCRAM-SHA-512",
      `sasl.username=${ADMIN.user}`,
      `sasl.password=${ADMIN.password}`,
    ];
    const properties = this.isSecured ? login.flatMap((property) => ["-X", property]) : [];
    return run([BINARY, ...words.map(String), ...properties, "--timeout", "60s"], { input, environment });
  }

  /** Runs a command, and returns the objects that it prints. */
  async json(...words) {
    return jsonLines(await this.klamm([...words, "--output", "json"]));
  }

  /** Creates a topic whose records never expire. */
  async create(topic, { partitions = 1, replication = this.brokers.length, configs = {} } = {}) {
    const settings = Object.entries({ "retention.ms": -1, ...configs }).flatMap((pair) => ["-c", pair.join("=")]);
    await this.klamm(["topic", "create", topic, "--partitions", partitions, "--replication", replication, ...settings]);
  }

  /** Writes records in the form of `klamm produce --format json`, with `klamm`'s options in `more`. */
  async produce(topic, records, more = []) {
    const lines = records.map((record) => `${JSON.stringify(record)}\n`);
    await this.klamm(["produce", topic, "--format", "json", ...more], lines.join(""));
  }

  /** Returns all records of a topic, by partition and offset. */
  async consume(topic, ...more) {
    return (await this.json("consume", topic, "--exit-at-end", ...more)).sort(byPosition);
  }

  /** Sends a request to the port of the schema registry as the administrator, and returns the response's JSON. */
  async registry(method, path, body = undefined) {
    const login = this.isSecured && { Authorization: `Basic ${btoa(`${ADMIN.user}:${ADMIN.password}`)}` };
    const headers = { "Content-Type": "application/json", ...login };
    const response = await fetch(this.#registryUrl + path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert(response.ok, `${method} ${path}: ${text}`);
    return JSON.parse(text);
  }

  /** Registers a schema, and returns its id. `more` has further members of the request. */
  async register(subject, schema, more = {}) {
    return (await this.registry("POST", `/subjects/${encodeURIComponent(subject)}/versions`, { schema, ...more })).id;
  }

  /** Commits an offset for a group without members. `partitions` is `TOPIC` or `TOPIC:0,1`. */
  async commit(group, partitions, to) {
    await this.klamm(["group", "reset", group, "--topic", partitions, "--to", to, "--execute"]);
  }

  /** Waits until `isDone` holds for the archive status of each partition of a topic, and returns them. */
  archived(topic, isDone) {
    return eventually(async () => {
      const partitions = (await this.json("tier", "status", topic)).flatMap((broker) => broker.partitions);
      assert(partitions.length > 0 && partitions.every(isDone), `not archived: ${JSON.stringify(partitions)}`);
      return partitions;
    }, SETUP_MS);
  }

  /** Adds a member to a group. It is stuck: it neither reads nor commits. Returns the function that removes it. */
  async join(groupId, topic, clientId) {
    const consumer = this.#client(clientId).consumer({ groupId, sessionTimeout: 300_000, maxWaitTimeInMs: 500 });
    const joined = new Promise((resolve) => consumer.on(consumer.events.GROUP_JOIN, resolve));
    await consumer.subscribe({ topic });
    await consumer.run({ autoCommit: false, eachBatch: async () => {} });
    consumer.pause([{ topic }]);
    await joined;
    const leave = () => consumer.disconnect();
    this.#stops.push(leave);
    return leave;
  }

  /** Writes values in a transaction that stays open. Returns the function that commits it. */
  async begin(transactionalId, topic, values) {
    const producer = this.#client("tests").producer({ transactionalId, transactionTimeout: 900_000 });
    await producer.connect();
    this.#stops.push(() => producer.disconnect());
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: values.map((value) => ({ partition: 0, value })) });
    return () => transaction.commit();
  }

  #client(clientId) {
    return new kafkajs.Kafka({
      clientId,
      brokers: this.brokers.map((broker) => broker.kafka),
      sasl: this.isSecured ? { mechanism: "scram-sha-512", username: ADMIN.user, password: ADMIN.password } : undefined,
      logLevel: kafkajs.logLevel.NOTHING,
    });
  }

  /** Starts a broker that was killed again, with its data and on its ports. */
  async restart(broker) {
    broker.server = await serve(broker.settings);
  }

  /** Stops a server of a test together with the cluster. */
  beforeStop(stop) {
    this.#stops.push(stop);
  }

  async stop() {
    for (const stop of this.#stops.reverse()) await stop();
    await Promise.all(this.brokers.map((broker) => broker.server.kill()));
  }
}

export function jsonLines(text) {
  return text.split("\n").flatMap((line) => (line ? [JSON.parse(line)] : []));
}

export function byPosition(one, other) {
  return one.partition - other.partition || one.offset - other.offset;
}

async function startBroker(id, isSecured, settings) {
  const kafka = `127.0.0.1:${await freePort()}`;
  const own = {
    "log.dirs": scratch("broker"),
    listeners: `${isSecured ? "SASL_PLAINTEXT" : "PLAINTEXT"}://${kafka}`,
    "klamm.admin.listener": `127.0.0.1:${await freePort()}`,
    "klamm.http.listeners": `127.0.0.1:${await freePort()}`,
    "klamm.registry.listeners": `127.0.0.1:${await freePort()}`,
  };
  const [admin, url] = [own["klamm.admin.listener"], `http://${own["klamm.http.listeners"]}`];
  const all = { ...own, ...settings };
  return { id, server: await serve(all), settings: all, kafka, admin, url };
}

async function serve(settings) {
  const words = Object.entries(settings).flatMap((pair) => ["--set", pair.join("=")]);
  const server = new Server([BINARY, "serve", ...words]);
  await server.logged(/ is ready/);
  return server;
}
