// Starts an image with Node's module, and runs a command against it.
import { execFileSync } from "node:child_process";
import { KafkaContainer } from "@testcontainers/kafka";

const [image, program, ...words] = process.argv.slice(2);
const kafka = await new KafkaContainer(image).start();
const env = { ...process.env, KLAMM_BOOTSTRAP: `${kafka.getHost()}:${kafka.getMappedPort(9093)}` };
execFileSync(program, words, { env, stdio: "inherit" });
await kafka.stop();
