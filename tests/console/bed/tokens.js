// An identity provider whose key is in a file.

import crypto from "node:crypto";
import fs from "node:fs";
import path from "node:path";
import { scratch } from "./process.js";

const ISSUER = "https://idp";
const AUDIENCE = "kafka";

const { publicKey, privateKey } = crypto.generateKeyPairSync("ed25519");

/** Returns the settings of a broker that accepts its tokens. */
export function trustTokens() {
  const file = path.join(scratch("tokens"), "keys.json");
  fs.writeFileSync(file, JSON.stringify({ keys: [{ ...publicKey.export({ format: "jwk" }), kid: "one" }] }));
  return {
    "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER",
    "sasl.oauthbearer.jwks.endpoint.url": `file://${file}`,
    "sasl.oauthbearer.expected.issuer": ISSUER,
    "sasl.oauthbearer.expected.audience": AUDIENCE,
  };
}

/** A token for a user that expires this many seconds from now. */
export function token(user, expiresIn) {
  const now = Math.floor(Date.now() / 1000);
  const claims = { sub: user, iss: ISSUER, aud: AUDIENCE, scope: "kafka", iat: now - 3600, exp: now + expiresIn };
  const parts = [{ alg: "EdDSA", kid: "one" }, claims];
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${crypto.sign(null, Buffer.from(text), privateKey).toString("base64url")}`;
}
