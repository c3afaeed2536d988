// Confluent's serializers and registry client for Node.

const { deepEqual, equal, rejects } = require("node:assert/strict");
const protobuf = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");
// The package's index would also load the SDKs of three clouds.
const { SchemaRegistryClient } = require("@confluentinc/schemaregistry/dist/schemaregistry-client");
const { AvroDeserializer, AvroSerializer } = require("@confluentinc/schemaregistry/dist/serde/avro");
const { JsonDeserializer, JsonSerializer } = require("@confluentinc/schemaregistry/dist/serde/json");
const { ProtobufDeserializer, ProtobufSerializer } = require("@confluentinc/schemaregistry/dist/serde/protobuf");
const serde = require("@confluentinc/schemaregistry/dist/serde/serde");
const { serve, tlsAgent, referencesOf, eventWith } = require("./common");

const { VALUE } = serde.SerdeType;
const ID_HEADER = serde.VALUE_SCHEMA_ID_HEADER;
const SERIALIZERS = { AVRO: AvroSerializer, JSON: JsonSerializer, PROTOBUF: ProtobufSerializer };
const DESERIALIZERS = { AVRO: AvroDeserializer, JSON: JsonDeserializer, PROTOBUF: ProtobufDeserializer };

function connect(endpoint) {
  const login = { credentialsSource: "USER_INFO", userInfo: `${endpoint.user}:${endpoint.password}` };
  return new SchemaRegistryClient({
    baseURLs: [endpoint.url],
    basicAuthCredentials: endpoint.user ? login : undefined,
    createAxiosDefaults: { httpsAgent: tlsAgent(endpoint) },
  });
}

function orderDescriptor(topic) {
  const files = protobuf.fromBinary(FileDescriptorSetSchema, Buffer.from(topic.descriptors, "base64"));
  return protobuf.createFileRegistry(files).getMessage(`${topic.name}.Order`);
}

async function encode({ endpoint, topic, value, framing }) {
  const client = connect(endpoint);
  const settings = framing === "header" ? { schemaIdSerializer: serde.HeaderSchemaIdSerializer } : {};
  let message = value;
  if (topic.language === "PROTOBUF") {
    const descriptor = orderDescriptor(topic);
    settings.registry = protobuf.createMutableRegistry(descriptor);
    settings.autoRegisterSchemas = true;
    message = protobuf.fromJson(descriptor, value);
  } else {
    // Automatic registration would guess a schema from the value.
    const schemaType = topic.language;
    const schema = { schemaType, schema: topic.schema, references: referencesOf(topic) };
    await client.register(topic.customer_subject, { schemaType, schema: topic.customer_schema });
    await client.register(`${topic.name}-value`, schema);
    settings.useLatestVersion = true;
  }
  const headers = {};
  const data = await new SERIALIZERS[topic.language](client, VALUE, settings).serialize(topic.name, message, headers);
  return { value: data.toString("base64"), header: headers[ID_HEADER]?.toString("base64") ?? "" };
}

async function decode({ endpoint, topic, encoded }) {
  const headers = encoded.header ? { [ID_HEADER]: Buffer.from(encoded.header, "base64") } : {};
  const deserializer = new DESERIALIZERS[topic.language](connect(endpoint), VALUE, { validate: true });
  const message = await deserializer.deserialize(topic.name, Buffer.from(encoded.value, "base64"), headers);
  return topic.language === "PROTOBUF" ? protobuf.toJson(orderDescriptor(topic), message) : message;
}

async function administer({ endpoint }) {
  const client = () => connect(endpoint);
  const subject = "shop/events €";
  const first = { schema: eventWith("int") };
  const second = { schema: eventWith("long"), metadata: { properties: { owner: "billing" } } };
  const incompatible = { schema: eventWith("string") };

  equal(await client().register(subject, first), 1);
  const { guid } = await client().registerFullResponse(subject, second, true);
  equal((await client().getByGuid(guid)).schema, second.schema);
  equal((await client().getBySubjectAndId(subject, 1)).schema, first.schema);
  equal(await client().getId(subject, first), 1);
  equal((await client().getIdFullResponse(subject, second)).guid, guid);
  equal(await client().getVersion(subject, second), 2);
  equal((await client().getLatestSchemaMetadata(subject)).id, 2);
  equal((await client().getSchemaMetadata(subject, 1)).subject, subject);
  equal((await client().getLatestWithMetadata(subject, { owner: "billing" })).version, 2);
  // This method does not escape the name itself.
  deepEqual(await client().getAllVersions(encodeURIComponent(subject)), [1, 2]);
  deepEqual(await client().getAllSubjects(), [subject]);
  deepEqual(await client().getAssociationsByResourceName("events", "-", "topic", ["value"], null, 0, -1), []);

  equal(await client().testCompatibility(subject, 1, second), true);
  equal(await client().testSubjectCompatibility(subject, incompatible), false);
  await rejects(client().register(subject, incompatible), { status: 409 });
  await rejects(client().getCompatibility(subject), { errorCode: 40408 });
  equal(await client().updateCompatibility(subject, "NONE"), "NONE");
  equal(await client().getCompatibility(subject), "NONE");
  equal(await client().register(subject, incompatible), 3);
  equal(await client().updateDefaultCompatibility("FULL"), "FULL");
  equal(await client().getDefaultCompatibility(), "FULL");
  equal((await client().updateDefaultConfig({ normalize: true })).normalize, true);
  equal((await client().getDefaultConfig()).normalize, true);
  equal((await client().updateConfig("nickname", { alias: subject })).alias, subject);
  equal((await client().getConfig("nickname")).alias, subject);
  equal((await client().getLatestSchemaMetadata("nickname")).id, 3);

  equal(await client().deleteSubjectVersion(subject, 3, false), 3);
  equal((await client().getSchemaMetadata(subject, 3, true)).id, 3);
  equal(await client().deleteSubjectVersion(subject, 3, true), 3);
  deepEqual(await client().deleteSubject(subject, false), [1, 2]);
  deepEqual(await client().deleteSubject(subject, true), [1, 2]);
  await rejects(client().getByGuid(guid), { errorCode: 40403 });
}

serve({ encode, decode, administer });
