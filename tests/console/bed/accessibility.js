// Automated checks of WCAG 2.2, level AA. Each returns its findings as text.

import { AXE_SOURCE } from "./packages.js";

const TAGS = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];

/** Runs axe-core on the page as it is now. */
export async function violations(page) {
  // Unlike a script element, this is not subject to the content security policy.
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(`${AXE_SOURCE}; null`);
  return page.evaluate(async (runOnly) => {
    const result = await window["axe"].run(document, { runOnly, resultTypes: ["violations"], preload: false });
    return result.violations.map(({ id, nodes }) => {
      return `${id} in ${nodes.length} places, such as ${nodes[0].html.slice(0, 200)}: ${nodes[0].failureSummary}`;
    });
  }, TAGS);
}

/** Checks that neither the page nor an open dialog scrolls sideways. Tables may scroll within their frame. */
export function overflows(page) {
  return page.evaluate(() => {
    const frames = [document.documentElement, ...document.querySelectorAll("dialog[open]")];
    const tooWide = frames.filter((frame) => frame.scrollWidth > frame.clientWidth);
    return tooWide.map((frame) => `<${frame.localName}> needs ${frame.scrollWidth} px, and has ${frame.clientWidth}`);
  });
}
