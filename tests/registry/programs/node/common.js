// The protocol of `serializers.py`, and the inputs that both clients need.

const fs = require("node:fs");
const https = require("node:https");
const readline = require("node:readline");

/** Answers each line of the input. */
async function serve(actions) {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    const response = await actions[request.action](request).then(
      (result) => ({ result }),
      (error) => ({ error: error.stack ?? String(error), status: error.status }),
    );
    console.log(JSON.stringify(response));
  }
}

function tlsAgent(endpoint) {
  if (!endpoint.ca) return undefined;
  const keystore = endpoint.keystore ? fs.readFileSync(endpoint.keystore) : undefined;
  return new https.Agent({ ca: fs.readFileSync(endpoint.ca), key: keystore, cert: keystore });
}

function referencesOf(topic) {
  return [{ name: topic.customer_reference, subject: topic.customer_subject, version: 1 }];
}

/** A canonical Avro schema with one field of this type. */
function eventWith(type) {
  return JSON.stringify({ type: "record", name: "Event", namespace: "shop", fields: [{ name: "id", type }] });
}

module.exports = { serve, tlsAgent, referencesOf, eventWith };
