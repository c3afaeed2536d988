// Debian's nginx in front of a console.

import fs from "node:fs";
import net from "node:net";
import path from "node:path";
import { once } from "node:events";
import { ROOT } from "./places.js";
import { freePort } from "./ports.js";
import { Server, run, scratch } from "./process.js";
import { eventually } from "./wait.js";

/** The login that the example asks for. */
export const OPERATOR = { username: "operator", password: "the password of the proxy" };

/** Starts nginx with the example of the manual, changed by `edit`. Returns the console's address behind it. */
export async function nginxFromManual(cluster, edit = (example) => example) {
  const [folder, port] = [scratch("nginx"), await freePort()];
  const [, example] = fs.readFileSync(path.join(ROOT, "docs/console.md"), "utf8").match(/```nginx\n(.*?)```/s);
  const files = ["-keyout", `${folder}/console.key`, "-out", `${folder}/console.pem`];
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];
  await run(["openssl", "req", "-x509", ...key, "-subj", "/CN=127.0.0.1", ...files]);
  fs.writeFileSync(`${folder}/operators`, `${OPERATOR.username}:{PLAIN}${OPERATOR.password}\n`);
  const server = edit(example)
    .replace("listen 443", `listen 127.0.0.1:${port}`)
    .replace("http://kafka1:8080", cluster.url)
    .replaceAll("/etc/nginx", folder);
  await start(cluster, folder, port, server);
  return `https://127.0.0.1:${port}/kafka`;
}

/** Starts nginx with its defaults, except for `more`. Returns the console's address behind it. */
export async function plainNginx(cluster, more = "") {
  const port = await freePort();
  const location = `location / { proxy_pass ${cluster.url}; proxy_set_header Host $http_host; ${more} }`;
  await start(cluster, scratch("nginx"), port, `server { listen 127.0.0.1:${port}; ${location} }`);
  return `http://127.0.0.1:${port}`;
}

async function start(cluster, folder, port, server) {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${kind};`);
  const http = `http { access_log off; ${temporary.join(" ")} ${server} }`;
  fs.writeFileSync(`${folder}/nginx.conf`, `daemon off; master_process off; pid pid; events {} ${http}`);
  const nginx = new Server(["/usr/sbin/nginx", "-e", "stderr", "-p", folder, "-c", "nginx.conf"]);
  cluster.beforeStop(() => nginx.kill());
  await eventually(async () => {
    const probe = net.connect(port, "127.0.0.1");
    await once(probe, "connect").catch(() => Promise.reject(new Error(`nginx does not listen: ${nginx.log}`)));
    probe.destroy();
  });
}
