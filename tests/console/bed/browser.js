// Starts the one Chromium of a run. It sees the same fonts on every machine.

import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { playwright } from "./packages.js";
import { scratch } from "./process.js";

/** The files of Debian's `fonts-dejavu-core` and `fonts-noto-color-emoji`. Other packages add to their folders. */
const FONTS = [
  "dejavu/DejaVuSans.ttf",
  "dejavu/DejaVuSans-Bold.ttf",
  "dejavu/DejaVuSansMono.ttf",
  "dejavu/DejaVuSansMono-Bold.ttf",
  "noto/NotoColorEmoji.ttf",
].map((name) => path.join("/usr/share/fonts/truetype", name));

/** Playwright adds the flags that keep Chromium off the network. These make pictures independent of the machine. */
const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--disable-lcd-text",
  "--disable-partial-raster",
  "--disable-skia-runtime-opts",
  "--font-render-hinting=none",
  "--lang=en-US",
];

/**
 * The popups of the address bar are web pages, and loading them costs each test two seconds. This list replaces
 * Playwright's, so it repeats the features that use the network or delay a page.
 */
const DISABLED_FEATURES = [
  ...["WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup", "PreloadTopChromeWebUI"],
  ...["AimEnabled", "HttpsUpgrades", "HttpsFirstBalancedModeAutoEnable", "LensOverlay", "MediaRouter", "Translate"],
  ...["NetworkTimeServiceQuerying", "OptimizationHints", "PreconnectToSearch", "AutofillServerCommunication"],
  ...["AvoidUnnecessaryBeforeUnloadCheckSync", "DestroyProfileOnBrowserClose", "PaintHolding"],
  // Each test has its own profile, which could not use a process that was started in advance.
  "SpareRendererForSitePerProcess",
];

export function launchBrowser() {
  const folders = (process.env.PATH ?? "").split(path.delimiter);
  const executablePath = folders.map((folder) => path.join(folder, "chromium")).find((file) => fs.existsSync(file));
  assert(executablePath, "there is no `chromium` on PATH: install it, or run `cargo ci --install console` as root");
  const env = { ...process.env, FONTCONFIG_FILE: writeFontConfig(), LANG: "C.UTF-8", LANGUAGE: "en_US" };
  const args = [...FLAGS, `--disable-features=${DISABLED_FEATURES.join(",")}`];
  return playwright.chromium.launch({ executablePath, args, env });
}

function writeFontConfig() {
  const folder = scratch("fonts");
  for (const font of FONTS) {
    assert(fs.existsSync(font), `${font} is missing: run \`cargo ci --install console\` as root`);
    fs.copyFileSync(font, path.join(folder, path.basename(font)));
  }
  const alias = (name, font) => `<alias><family>${name}</family><prefer><family>${font}</family></prefer></alias>`;
  const config = `<fontconfig>
    <dir>${folder}</dir>
    <cachedir>${scratch("font-cache")}</cachedir>
    ${["sans", "sans-serif", "system-ui", "serif"].map((name) => alias(name, "DejaVu Sans")).join("")}
    ${["mono", "monospace"].map((name) => alias(name, "DejaVu Sans Mono")).join("")}
    ${alias("emoji", "Noto Color Emoji")}
  </fontconfig>`;
  const file = path.join(folder, "fonts.conf");
  fs.writeFileSync(file, config);
  return file;
}
