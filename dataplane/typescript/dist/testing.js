"use strict";
// Helpers for your tests: a real server, and handlers without one.
Object.defineProperty(exports, "__esModule", { value: true });
exports.server = exports.run = void 0;
const node_child_process_1 = require("node:child_process");
const node_readline_1 = require("node:readline");
const client_1 = require("./client");
const timers_1 = require("./timers");
var rehearse_1 = require("./rehearse");
Object.defineProperty(exports, "run", { enumerable: true, get: function () { return rehearse_1.run; } });
const START_TIMEOUT = 60000;
const LOG_LENGTH_MAX = 8 << 10;
/** Starts a server on a free port. */
async function server({ args = [], binary } = {}) {
    // The application's own settings are not meant for this server.
    const env = Object.entries(process.env).filter(([name]) => !/^FAIRLEAD_(?!DEV_LIM)/.test(name));
    const program = binary || process.env.FAIRLEAD_BINARY || "fairlead";
    const child = (0, node_child_process_1.spawn)(program, ["dev", "--ephemeral", "-o", "json", ...args], {
        env: Object.fromEntries(env),
    });
    let log = "";
    child.stderr.on("data", (text) => (log = (log + text).slice(-LOG_LENGTH_MAX)));
    child.on("error", ({ message }) => (log = `${message}: check the PATH, or set FAIRLEAD_BINARY`));
    const closed = new Promise((resolve) => child.on("close", resolve));
    const watchdog = (0, timers_1.setTimeout)(() => child.kill("SIGKILL"), START_TIMEOUT);
    const line = await new Promise((resolve, reject) => {
        (0, node_readline_1.createInterface)(child.stdout).once("line", resolve);
        void closed.then(() => reject(new Error(`fairlead dev did not start:\n${log}`)));
    }).finally(() => (0, timers_1.clearTimeout)(watchdog));
    const { addr, keys: list } = JSON.parse(line);
    const keys = Object.fromEntries(list.map((key) => [key.name, key.secret]));
    return {
        addr,
        keys,
        env: { FAIRLEAD_ADDR: addr, FAIRLEAD_TOKEN: keys.application },
        client: (tenant = "acme") => new client_1.Client({ addr, token: keys.application, tenant }),
        working: (worker, body) => working(worker.redirected(addr, keys.worker, keys.application), body),
        async close() {
            child.kill();
            await closed;
        },
    };
}
exports.server = server;
async function working(worker, body) {
    const stop = new AbortController();
    const running = worker.run({ signal: stop.signal });
    try {
        const result = body();
        await Promise.race([running, result]);
        return await result;
    }
    finally {
        stop.abort();
        worker.stop();
        await running;
    }
}
