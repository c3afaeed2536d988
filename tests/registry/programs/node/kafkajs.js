// The registry client of KafkaJS.

const { equal, rejects } = require("node:assert/strict");
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");
const { serve, tlsAgent, referencesOf, eventWith } = require("./common");

function connect(endpoint) {
  const auth = endpoint.user ? { username: endpoint.user, password: endpoint.password } : undefined;
  return new SchemaRegistry({ host: endpoint.url, auth, agent: tlsAgent(endpoint) });
}

async function encode({ endpoint, topic, value }) {
  const client = connect(endpoint);
  const type = topic.language;
  // By default, this client sets a subject's compatibility level. Neither a producer's ACLs nor a mirror allow that.
  const register = (subject, schema) => client.register({ type, ...schema }, { subject, updateConfig: false });
  await register(topic.customer_subject, { schema: topic.customer_schema });
  const { id } = await register(`${topic.name}-value`, { schema: topic.schema, references: referencesOf(topic) });
  return { value: (await client.encode(id, value)).toString("base64"), header: "" };
}

async function decode({ endpoint, encoded }) {
  return connect(endpoint).decode(Buffer.from(encoded.value, "base64"));
}

async function administer({ endpoint }) {
  const client = () => connect(endpoint);
  // The client derives this name from the schema.
  const subject = "shop.Event";
  const schemaWith = (type) => ({ type: "AVRO", schema: eventWith(type) });

  equal((await client().register(schemaWith("int"))).id, 1);
  equal((await client().register(schemaWith("long"))).id, 2);
  await rejects(client().register(schemaWith("string")), { status: 409 });
  await rejects(client().register(schemaWith("long"), { compatibility: "FULL" }), /FULL != BACKWARD/);
  equal(await client().getRegistryId(subject, 1), 1);
  equal(await client().getLatestSchemaId(subject), 2);
  equal(await client().getRegistryIdBySchema(subject, schemaWith("int")), 1);
  equal((await client().getSchema(2)).field("id").type.typeName, "long");
  await rejects(client().getSchema(3), { status: 404 });

  const unchecked = { subject: "shop/events €", compatibility: "NONE" };
  equal((await client().register(schemaWith("int"), unchecked)).id, 1);
  equal((await client().register(schemaWith("string"), unchecked)).id, 3);
}

serve({ encode, decode, administer });
