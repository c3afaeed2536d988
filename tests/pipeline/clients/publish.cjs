// Publishes the numbers below a count with MQTT.js, as fast as it can: publish.cjs URL VERSION QOS COUNT
const mqtt = require("mqtt");

const [url, ...numbers] = process.argv.slice(2);
const [protocolVersion, qos, count] = numbers.map(Number);

async function main() {
  const client = await mqtt.connectAsync(url, { protocolVersion, clientId: `js-${protocolVersion}-${qos}` });
  await Promise.all(Array.from({ length: count }, (_, n) => client.publishAsync("js", `${n}`, { qos })));
  await client.endAsync();
}

main();
