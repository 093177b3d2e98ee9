"use strict";
// HTTPS_PROXY, HTTP_PROXY and NO_PROXY, as Go reads them.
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
exports.tunnel = exports.TunnelError = exports.proxyRequest = exports.findProxy = exports.isLoopback = void 0;
const http = __importStar(require("node:http"));
const https = __importStar(require("node:https"));
const node_net_1 = require("node:net");
const node_url_1 = require("node:url");
const errors_1 = require("./errors");
const retry_1 = require("./retry");
const timers_1 = require("./timers");
const isLoopback = (url) => /^(localhost|127(\.\d+){3}|\[::1\])$/.test(url.hostname);
exports.isLoopback = isLoopback;
/** Returns the URL of the proxy for a server, if it has one. */
function findProxy(server, given, env = process.env) {
    if (given === false)
        return undefined;
    if (given)
        return parseProxy("proxy", given);
    const name = server.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
    const proxy = env[name] || env[name.toLowerCase()];
    if (!proxy || (0, exports.isLoopback)(server))
        return undefined;
    const exceptions = (env.NO_PROXY || env.no_proxy)?.toLowerCase().match(/[^,\s]+/g) ?? [];
    return exceptions.some((entry) => covers(entry, server)) ? undefined : parseProxy(name, proxy);
}
exports.findProxy = findProxy;
function parseProxy(setting, text) {
    try {
        const url = new URL(text.includes("://") ? text : `http://${text}`);
        proxyRequest(url.href); // fails on credentials that are not percent-encoded
        if (/^https?:$/.test(url.protocol))
            return url.href;
    }
    catch {
        // Reported below, without the text, which may have a password.
    }
    const remedy = "give one like http://proxy.example.com:3128, or list the server in NO_PROXY";
    throw (0, errors_1.badField)(setting, `is not the URL of an HTTP proxy: ${remedy}`);
}
/** An entry of NO_PROXY is *, a network, or a domain or address with an optional port. */
function covers(entry, server) {
    if (entry === "*")
        return true;
    const host = server.hostname.replace(/^\[|\]$/g, "");
    if (entry.includes("/"))
        return inNetwork(host, entry);
    const [, name = entry, port] = (!(0, node_net_1.isIP)(entry) && /^\[?(.+?)\]?(?::(\d+))?$/.exec(entry)) || [];
    if (port && port !== (server.port || (server.protocol === "https:" ? "443" : "80")))
        return false;
    if ((0, node_net_1.isIP)(host))
        return host === name;
    return host === name || host.endsWith(name.replace(/^\*?\.?/, "."));
}
function inNetwork(host, network) {
    const [address, bits] = network.split("/");
    const family = (0, node_net_1.isIP)(host) === 6 ? "ipv6" : "ipv4";
    try {
        const list = new node_net_1.BlockList();
        list.addSubnet(address, Number(bits), family);
        return list.check(host, family);
    }
    catch {
        return false; // a network of the other family, or not a network
    }
}
/** Returns the options of a request to the proxy itself. */
function proxyRequest(proxy) {
    const { protocol, hostname, port, auth } = (0, node_url_1.urlToHttpOptions)(new URL(proxy));
    const headers = {};
    if (auth)
        headers["Proxy-Authorization"] = `Basic ${Buffer.from(auth).toString("base64")}`;
    // Node would take the name in the certificate from the Host header, which names the server.
    const servername = (0, node_net_1.isIP)(hostname) ? "" : hostname;
    return { protocol, hostname, port, servername, headers };
}
exports.proxyRequest = proxyRequest;
/** The proxy made no connection to the server, so nothing was sent. */
class TunnelError extends Error {
}
exports.TunnelError = TunnelError;
/** Makes an agent open each of its connections with a CONNECT request. */
function tunnel(agent, proxy, server) {
    const connector = agent;
    const startTls = connector.createConnection.bind(agent);
    const path = `${server.hostname}:${server.port || 443}`;
    const target = { ...proxyRequest(proxy), method: "CONNECT", path, agent: false };
    target.headers.Host = path;
    connector.createConnection = (options, done) => {
        const request = (target.protocol === "https:" ? https : http).request(target);
        const timer = (0, timers_1.setTimeout)(() => request.destroy(new Error("timed out")), retry_1.TRY_TIMEOUT);
        const fail = (why) => {
            (0, timers_1.clearTimeout)(timer);
            done(new TunnelError(`the proxy ${new URL(proxy).host} failed: ${why}`));
        };
        request.on("error", (error) => fail(error.message || `${error.code}`));
        request.on("connect", ({ statusCode = 0 }, socket) => {
            if (statusCode < 200 || statusCode > 299) {
                socket.destroy();
                return fail(`HTTP ${statusCode}`);
            }
            (0, timers_1.clearTimeout)(timer);
            try {
                done(null, startTls({ ...options, socket: socket.setNoDelay() }, done));
            }
            catch (error) {
                socket.destroy(); // the TLS options are invalid
                done(error);
            }
        });
        request.end();
    };
}
exports.tunnel = tunnel;
