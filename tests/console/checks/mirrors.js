// Mirrors.

import assert from "node:assert/strict";
import { Cluster } from "../bed/cluster.js";
import { button, openConsole, rows, submit } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes, eventually } from "../bed/wait.js";

const test = group("mirrors");

test("a topic says why it is not ready, and is promoted once it is", () => Cluster.start(), async ({ page, cluster }) => {
  const source = await Cluster.start();
  try {
    await source.create("orders");
    await cluster.klamm(["mirror", "create", "old", "--from", source.brokers[0].kafka, "--topics", "orders", "--forward"]);
    await source.produce("orders", [{ value: "direct" }]);
    await cluster.produce("orders", [{ value: "forwarded" }]);

    await openConsole(page, cluster, "/mirrors");
    await becomes(() => rows(page, "Topics of old", "State", "Lag", "Writes through Klamm, %"), [["following", "0", "50"]]);
    assert.match((await rows(page, "Topics of old", "Promotion"))[0][0], /producers have written at the source/);
    await eventually(() => cluster.klamm(["mirror", "promote", "old", "--dry-run"]), 60_000);
    await button(page, "Promote orders").click();
    await submit(page, "Promote orders", {}, "Promote topic");
    await becomes(() => rows(page, "Topics of old", "State"), [["promoted"]]);
    await assert.rejects(source.produce("orders", [{ value: "forgotten" }]));
  } finally {
    await source.stop();
  }
});
