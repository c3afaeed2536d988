// Takes the screenshot for the README: a search in the showcase, with an open record.

import path from "node:path";
import { ADMIN } from "./bed/cluster.js";
import { openConsole } from "./bed/console.js";
import { takePicture, write } from "./bed/pictures.js";
import { ROOT } from "./bed/places.js";
import { Visitor } from "./bed/visitor.js";
import { showcase } from "./worlds/showcase.js";
import { hidePort, holdStill } from "./worlds/steady.js";
import { PAGES } from "./worlds/views.js";

/** Writes the picture, and returns its path. */
export async function writeReadmePicture(browser) {
  const cluster = await showcase();
  const visitor = await Visitor.create(browser);
  const { page } = visitor;
  const { address, reach } = PAGES.find(({ name }) => name === "record");
  await holdStill(page);
  await openConsole(page, cluster, address, ADMIN);
  await reach(page);
  await hidePort(page);
  const file = path.join(ROOT, "docs/images/console.png");
  write(file, await takePicture(page));
  await visitor.close();
  await cluster.stop();
  return file;
}
