// A broker with a million records in one topic, and a single one among them that says "needle".

import { Cluster } from "../bed/cluster.js";

export const COUNT = 1_000_000;
export const NEEDLE = { key: "600000", value: '{"n":600000,"note":"needle"}' };

export async function million() {
  const cluster = await Cluster.start();
  await cluster.create("clicks", { partitions: 4 });
  const line = (_, n) => `${n}:${String(n) === NEEDLE.key ? NEEDLE.value : `{"n":${n},"note":"hay"}`}\n`;
  await cluster.klamm(["produce", "clicks", "--key-separator", ":"], Array.from({ length: COUNT }, line).join(""));
  return cluster;
}
