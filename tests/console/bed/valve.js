// A proxy before the console that holds back the rest of a search. With it, a test can press "Stop" at an exact point
// of a search, however fast the broker is.

import http from "node:http";
import readline from "node:readline";
import { serve } from "./ports.js";

export class Valve {
  url = "";
  /** The lines of searches that the browser has received. */
  passed = [];
  /** The searches whose connection is open. */
  searches = 0;
  #isLast = null;

  static async before(url) {
    const valve = new Valve();
    valve.url = await serve((request, response) => {
      const { method, headers } = request;
      const onward = http.request(url + request.url, { method, headers, agent: false }, (answer) => {
        response.writeHead(answer.statusCode, answer.headers);
        answer.on("error", () => response.destroy());
        if (/\/records\?.*events=true/.test(request.url)) valve.#relay(answer, response);
        else answer.pipe(response);
      });
      request.pipe(onward).on("error", () => response.destroy());
      response.on("close", () => onward.destroy());
    });
    return valve;
  }

  /** The next search that has a line for which `isLast` holds delivers nothing after that line, and never ends. */
  closeAfter(isLast) {
    this.#isLast = isLast;
  }

  #relay(answer, response) {
    let isOpen = true;
    this.searches++;
    response.on("close", () => this.searches--);
    const lines = readline.createInterface({ input: answer });
    lines.on("error", () => response.destroy());
    lines.on("close", () => isOpen && response.end());
    lines.on("line", (line) => {
      if (!isOpen) return;
      response.write(`${line}\n`);
      this.passed.push(JSON.parse(line));
      if (this.#isLast?.(this.passed.at(-1))) [isOpen, this.#isLast] = [false, null];
    });
  }
}
