// Worlds without data. Each test creates the topics, groups and users that it needs, under names of its own.

import { Cluster } from "../bed/cluster.js";
import { startRegistry } from "../bed/registry.js";
import { trustTokens } from "../bed/tokens.js";

const FEW_PARTITIONS = { "offsets.topic.num.partitions": 3 };

/** A broker as on a laptop, with the default settings. */
export function laptop() {
  return Cluster.start();
}

/** A broker with an archive in S3 and a schema registry. */
export async function connected() {
  const settings = { ...FEW_PARTITIONS, "log.retention.check.interval.ms": 500, ...(await startRegistry()) };
  return Cluster.start({ hasStore: true, settings });
}

/** A broker on which everybody has to sign in, and ACLs apply. */
export function secured() {
  return Cluster.start({ isSecured: true, settings: { ...FEW_PARTITIONS, ...trustTokens() } });
}

/** Returns a world for a single test, which may stop or drain its brokers. */
export function own(size) {
  return () => Cluster.start({ size });
}
