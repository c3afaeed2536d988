// TypeScript's compiler checks the JSDoc types of the pages and of these tests.

import path from "node:path";
import { TSC } from "../bed/packages.js";
import { PAGES, TESTS } from "../bed/places.js";
import { run } from "../bed/process.js";
import { group } from "../bed/suite.js";

const test = group("types");

test("the pages have no type errors", null, () => check(PAGES));
test("the tests have no type errors", null, () => check(TESTS));

async function check(folder) {
  await run([TSC, "--noEmit", "--project", path.join(folder, "jsconfig.json")]);
}
