// The command line of `run.js`.

import { parseArgs } from "node:util";

const USAGE = `usage: node tests/console/run.js [OPTION…] [PART OF A TEST'S NAME…]

  --list      print the names of the tests
  --accept    make the screenshots of this run the references
  --manual    write the screenshots in docs/images, and run no test

  KLAMM_BINARY=FILE             the broker; by default target/release/klamm
  CONSOLE_PAGES=sources         serve the pages from console/ instead of the binary
  CONSOLE_PATIENCE_SECONDS=N    how long to wait for a condition (60)`;

export const { values: options, positionals: names } = parse();

function parse() {
  const flag = /** @type {const} */ ({ type: "boolean", multiple: false });
  try {
    const flags = { list: flag, accept: flag, manual: flag, help: flag };
    const parsed = parseArgs({ options: flags, allowPositionals: true });
    if (!parsed.values.help) return parsed;
    console.log(USAGE);
    process.exit(0);
  } catch (error) {
    console.error(`${error.message}\n\n${USAGE}`);
    process.exit(2);
  }
}
