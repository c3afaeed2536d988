// Takes the screenshots for the manual, in the showcase.

import path from "node:path";
import { ADMIN } from "./bed/cluster.js";
import { openConsole } from "./bed/console.js";
import { takePicture, write } from "./bed/pictures.js";
import { ROOT } from "./bed/places.js";
import { Visitor } from "./bed/visitor.js";
import { showcase } from "./worlds/showcase.js";
import { hidePort, holdStill } from "./worlds/steady.js";
import { PAGES } from "./worlds/views.js";

const PICTURED = ["overview", "record", "subject", "group", "brokers"];

export async function writeManualPictures(browser) {
  const cluster = await showcase();
  for (const { name, address, reach } of PAGES.filter(({ name }) => PICTURED.includes(name))) {
    const visitor = await Visitor.create(browser);
    const { page } = visitor;
    await holdStill(page);
    await openConsole(page, cluster, address, ADMIN);
    await reach(page);
    await hidePort(page);
    const file = path.join(ROOT, `docs/images/console-${name}.png`);
    write(file, await takePicture(page));
    console.log(`wrote ${file}`);
    await visitor.close();
  }
  await cluster.stop();
}
