// The cost of traffic between zones.

import assert from "node:assert/strict";
import { Cluster } from "../bed/cluster.js";
import { fact, fill, goTo, heading, openConsole, rows, shows } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes } from "../bed/wait.js";
import { own } from "../worlds/empty.js";

const test = group("cost");

const TOTAL = "Traffic between zones, a month";

function zones() {
  return Cluster.start({ size: 3, racks: ["az1", "az2", "az3"], settings: { "klamm.zone.price": 2 } });
}

test("traffic is shown in dollars at the chosen price, with advice", zones, async ({ page, cluster }) => {
  await cluster.create("orders");
  await cluster.produce("orders", Array(20).fill({ value: "x".repeat(100_000) }), ["-X", "compression.type=none"]);
  await openConsole(page, cluster, "/topics");
  await goTo(page, "Cost");
  await heading(page, /^Compress the records: saves about \$[1-9]/).waitFor();
  await page.getByText("klamm config set topic orders compression.type=zstd").waitFor();
  const bill = (await rows(page, "Traffic", "Traffic", "Measured", "Estimated")).map((row) => row.join(" ")).join("\n");
  assert.match(bill, /^replication \$[1-9]\S+ \$0\.00$/m);
  assert.match(bill, /^producers \$0\.00 \$[1-9]/m);

  await fill(page, { "Dollars per GiB": "cheap" });
  await shows(page.getByRole("alert"), /price must be dollars per GiB/);
  await fill(page, { "Dollars per GiB": "0", Period: "5 minutes" });
  await becomes(() => fact(page, TOTAL), "$0.00");
  await page.getByText("klamm cluster cost --price 0 --period 300s").waitFor();

  await cluster.brokers[2].server.kill();
  await page.getByText("Broker 3 is unreachable").waitFor();
});

test("a broker without a rack shows no amount", own(1), async ({ page, cluster }) => {
  await openConsole(page, cluster, "/cost");
  await becomes(() => fact(page, TOTAL), "unknown");
  await shows(page.getByRole("main"), /^[^$]*set broker\.rack/);
});
