"use strict";
// One try of one call.
var __createBinding = (this && this.__createBinding) || (Object.create ? (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    var desc = Object.getOwnPropertyDescriptor(m, k);
    if (!desc || ("get" in desc ? !m.__esModule : desc.writable || desc.configurable)) {
      desc = { enumerable: true, get: function() { return m[k]; } };
    }
    Object.defineProperty(o, k2, desc);
}) : (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    o[k2] = m[k];
}));
var __setModuleDefault = (this && this.__setModuleDefault) || (Object.create ? (function(o, v) {
    Object.defineProperty(o, "default", { enumerable: true, value: v });
}) : function(o, v) {
    o["default"] = v;
});
var __importStar = (this && this.__importStar) || function (mod) {
    if (mod && mod.__esModule) return mod;
    var result = {};
    if (mod != null) for (var k in mod) if (k !== "default" && Object.prototype.hasOwnProperty.call(mod, k)) __createBinding(result, mod, k);
    __setModuleDefault(result, mod);
    return result;
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.foreign = exports.Transport = exports.FOREIGN = void 0;
const http = __importStar(require("node:http"));
const https = __importStar(require("node:https"));
const node_url_1 = require("node:url");
const details_1 = require("./details");
const errors_1 = require("./errors");
const proxy_1 = require("./proxy");
const retry_1 = require("./retry");
const retry_after_1 = require("./retry-after");
const timers_1 = require("./timers");
// Firewalls and load balancers drop idle connections without notice, few sooner than 30 s.
const POOL = { keepAlive: true, maxFreeSockets: 16, timeout: 30000, noDelay: true };
/** Younger jobs are sent without their ages, so that an ordinary first try has no such header. */
const AGE_MIN = 250;
exports.FOREIGN = "not a Fairlead response";
class Transport {
    #url;
    #agent;
    #target;
    #prefix;
    #headers;
    #idleSince = new WeakMap();
    constructor(endpoint, cell) {
        const url = new URL(endpoint.url);
        const { tls, proxy } = endpoint;
        const { protocol, hostname, port } = (0, node_url_1.urlToHttpOptions)(url);
        this.#url = endpoint.url;
        // A proxy tunnels HTTPS, and forwards plain requests that name their whole URL.
        const forwarder = proxy && !tls ? (0, proxy_1.proxyRequest)(proxy) : undefined;
        const peer = forwarder ?? { protocol, hostname, port };
        const secure = peer.protocol === "https:";
        this.#agent = secure ? new https.Agent({ ...POOL, ...tls }) : new http.Agent(POOL);
        this.#agent.on("free", (socket) => this.#idleSince.set(socket, timers_1.performance.now()));
        if (proxy && tls)
            (0, proxy_1.tunnel)(this.#agent, proxy, url);
        this.#target = { ...peer, method: "POST", agent: this.#agent };
        this.#prefix = `${forwarder ? endpoint.url : url.pathname.replace(/\/$/, "")}/fairlead.v1.`;
        this.#headers = {
            ...(forwarder && { ...forwarder.headers, Host: url.host }),
            Authorization: `Bearer ${endpoint.token}`,
            "User-Agent": "fairlead-node",
            "Content-Type": "application/json",
            "Connect-Protocol-Version": "1",
            "Accept-Encoding": "identity",
        };
        if (cell)
            this.#headers["Fairlead-Cell"] = encodeURIComponent(cell);
    }
    /** Resolves with the server's answer. Rejects with a FairleadError, or the signal's reason. */
    async post(to, body, options) {
        const { tenant, cell, signal, jobs, timeout = retry_1.TRY_TIMEOUT } = options;
        signal?.throwIfAborted();
        const path = this.#prefix + to;
        const request = http.request({ ...this.#target, path, headers: this.#headers, signal });
        if (tenant)
            request.setHeader("Fairlead-Tenant", encodeURIComponent(tenant));
        if (cell)
            request.setHeader("Fairlead-Cell", encodeURIComponent(cell));
        const late = () => request.destroy(new Error(`timed out after ${Math.round(timeout)} ms`));
        const timer = (0, timers_1.setTimeout)(late, timeout);
        const began = timers_1.performance.now();
        if (jobs?.some((job) => began - job.began >= AGE_MIN)) {
            const ages = jobs.map((job) => Math.max(0, Math.floor(began - job.began)));
            request.setHeader("Fairlead-Age-Ms", ages.join());
        }
        let response;
        try {
            response = await exchange(request, body);
        }
        catch (error) {
            // A NAT or load balancer forgets all connections at once, and each would cost a timeout. The
            // caller's own timeout is weaker evidence, so keep what has worked in the meantime.
            this.#closeIdle(signal?.aborted ? began : Infinity);
            signal?.throwIfAborted();
            throw this.#unanswered(request, error);
        }
        finally {
            (0, timers_1.clearTimeout)(timer);
        }
        signal?.throwIfAborted();
        return interpret(response);
    }
    /** Closes the idle connections now, and the others when their calls end. */
    close() {
        this.#agent.maxFreeSockets = 0;
        this.#closeIdle(Infinity);
    }
    #closeIdle(unusedSince) {
        for (const socket of Object.values(this.#agent.freeSockets).flat()) {
            if (socket && (this.#idleSince.get(socket) ?? 0) <= unusedSince)
                socket.destroy();
        }
    }
    #unanswered(request, error) {
        const why = error.message || error.code;
        if (request.socket?.authorizationError) {
            return new errors_1.FairleadError("unauthenticated", `the certificate of ${this.#url} is not trusted (${why}): ` +
                "check the address, and give the cluster's ca.crt as caFile or FAIRLEAD_CA_FILE", { cause: error });
        }
        const unsent = error.code === "ECONNREFUSED" ||
            error.syscall === "getaddrinfo" ||
            error instanceof proxy_1.TunnelError;
        const message = `${unsent ? "cannot connect to" : "no answer from"} ${this.#url}: ${why}`;
        return new errors_1.FairleadError("unavailable", message, { outcomeUnknown: !unsent, cause: error });
    }
}
exports.Transport = Transport;
function exchange(request, body) {
    return new Promise((resolve, reject) => {
        request.on("error", reject).on("response", (head) => {
            const chunks = [];
            head.on("data", (chunk) => chunks.push(chunk));
            head.on("error", reject).on("end", () => resolve({ head, chunks }));
        });
        request.end(body);
    });
}
/** Only a refusal with a Rejection is Fairlead's. Any other may be a proxy's, and is retried. */
function interpret({ head, chunks }) {
    const status = head.statusCode ?? 0;
    const text = Buffer.concat(chunks).toString();
    let refusal;
    try {
        const answer = JSON.parse(text);
        if (status === 200 && answer && typeof answer === "object")
            return answer;
        refusal = (0, errors_1.fromRejection)((0, details_1.findRejection)(answer.details));
    }
    catch {
        const asked = (0, retry_after_1.headerMilliseconds)(head.headers["retry-after"] ?? "", Date.now());
        refusal = foreign(`HTTP ${status} ${JSON.stringify(text.slice(0, 160).trim())}`, {
            outcomeUnknown: status < 300 || status >= 500,
            retryAfter: Math.min(asked, retry_1.DELAY_MAX), // a proxy can only guess
        });
    }
    throw refusal;
}
function foreign(what, details) {
    const message = `${exports.FOREIGN} (${what}): check the address and any proxy`;
    return new errors_1.FairleadError("unavailable", message, { outcomeUnknown: true, ...details });
}
exports.foreign = foreign;
