// Free ports on loopback, and small HTTP servers on them.

import dgram from "node:dgram";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";

/** The same range and method as in `tests/support/src/ports.rs`: a UDP port reserves the TCP port with its number. */
const FIRST = 20_000;
const COUNT = 10_000;
let next = process.pid * 61;

/** Reserves a port until the end of the run, for a server whose port has to be known before it starts. */
export async function freePort() {
  for (let tries = 0; tries < COUNT; tries++) {
    const port = FIRST + (next++ % COUNT);
    const reservation = dgram.createSocket("udp4").unref();
    try {
      await once(reservation.bind(port, "127.0.0.1"), "listening");
      const probe = net.createServer().listen(port, "127.0.0.1");
      await once(probe, "listening");
      await once(probe.close(), "close");
      return port;
    } catch {
      reservation.close();
    }
  }
  throw new Error(`all ports from ${FIRST} to ${FIRST + COUNT - 1} are in use`);
}

/**
 * Starts an HTTP server that runs until the end of the run, and returns its URL.
 * @param {http.RequestListener} respond
 */
export async function serve(respond) {
  const server = http.createServer(respond).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return `http://127.0.0.1:${/** @type {net.AddressInfo} */ (server.address()).port}`;
}
