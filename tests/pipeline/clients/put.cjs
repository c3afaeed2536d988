// Writes a record with each of AWS's two SDKs, with their defaults: put.cjs URL STREAM ACCESS_KEY SECRET
const { Firehose } = require("@aws-sdk/client-firehose");
const { Kinesis } = require("@aws-sdk/client-kinesis");

const [endpoint, stream, accessKeyId, secretAccessKey] = process.argv.slice(2);
const settings = { endpoint, credentials: { accessKeyId, secretAccessKey } };

async function main() {
  const [kinesis, firehose] = [new Kinesis(settings), new Firehose(settings)];
  const put = await kinesis.putRecords({
    StreamName: stream,
    Records: [{ PartitionKey: "k", Data: Buffer.from("kinesis") }],
  });
  await firehose.putRecord({ DeliveryStreamName: stream, Record: { Data: Buffer.from("firehose") } });
  const missing = await kinesis.putRecord({ StreamName: "missing", PartitionKey: "k", Data: Buffer.from("") }).catch((error) => error);
  console.log(put.Records[0].ShardId, missing.name);
  kinesis.destroy();
}

main();
