"use strict";
// The worker's probes. The session's thread serves them, so they answer while a handler blocks.
Object.defineProperty(exports, "__esModule", { value: true });
exports.serveHealth = exports.parseListen = void 0;
const node_events_1 = require("node:events");
const node_http_1 = require("node:http");
const errors_1 = require("./errors");
function parseListen(given) {
    if (given === undefined || given === "off")
        return undefined;
    const [, host, port] = /^(?:\[?(.*?)\]?:)?(\d+)$/.exec(String(given)) ?? [];
    if (Number(port) <= 65535)
        return { host: host || undefined, port: Number(port) };
    throw (0, errors_1.badField)("healthListen", `is "${given}": give an address such as :8081, or off`);
}
exports.parseListen = parseListen;
/** Resolves with the URL. The listener closes with its thread. */
async function serveHealth(address, probes) {
    const server = (0, node_http_1.createServer)(({ url = "" }, response) => {
        const probe = probes.get(url.split("?")[0]);
        const problem = probe ? probe() : `not found: use ${[...probes.keys()].join(" or ")}`;
        response.writeHead(problem ? (probe ? 503 : 404) : 200, { "Content-Type": "text/plain" });
        response.end(`${problem ?? "ok"}\n`);
    });
    try {
        await (0, node_events_1.once)(server.listen(address), "listening");
    }
    catch (error) {
        throw (0, errors_1.badField)("healthListen", `cannot be used: ${error.message}`);
    }
    const { address: host, port } = server.address();
    return `http://${host.includes(":") ? `[${host}]` : host}:${port}`;
}
exports.serveHealth = serveHealth;
