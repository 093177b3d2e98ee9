// HTTPS_PROXY, HTTP_PROXY and NO_PROXY, as Go reads them.

import * as http from "node:http";
import * as https from "node:https";
import { BlockList, isIP, type Socket } from "node:net";
import { urlToHttpOptions } from "node:url";
import { badField } from "./errors";
import { TRY_TIMEOUT } from "./retry";
import { clearTimeout, setTimeout } from "./timers";

export const isLoopback = (url: URL) => /^(localhost|127(\.\d+){3}|\[::1\])$/.test(url.hostname);

/** Returns the URL of the proxy for a server, if it has one. */
export function findProxy(server: URL, given?: string | false, env = process.env) {
  if (given === false) return undefined;
  if (given) return parseProxy("proxy", given);
  const name = server.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const proxy = env[name] || env[name.toLowerCase()];
  if (!proxy || isLoopback(server)) return undefined;
  const exceptions = (env.NO_PROXY || env.no_proxy)?.toLowerCase().match(/[^,\s]+/g) ?? [];
  return exceptions.some((entry) => covers(entry, server)) ? undefined : parseProxy(name, proxy);
}

function parseProxy(setting: string, text: string): string {
  try {
    const url = new URL(text.includes("://") ? text : `http://${text}`);
    proxyRequest(url.href); // fails on credentials that are not percent-encoded
    if (/^https?:$/.test(url.protocol)) return url.href;
  } catch {
    // Reported below, without the text, which may have a password.
  }
  const remedy = "give one like http://proxy.example.com:3128, or list the server in NO_PROXY";
  throw badField(setting, `is not the URL of an HTTP proxy: ${remedy}`);
}

/** An entry of NO_PROXY is *, a network, or a domain or address with an optional port. */
function covers(entry: string, server: URL): boolean {
  if (entry === "*") return true;
  const host = server.hostname.replace(/^\[|\]$/g, "");
  if (entry.includes("/")) return inNetwork(host, entry);
  const [, name = entry, port] = (!isIP(entry) && /^\[?(.+?)\]?(?::(\d+))?$/.exec(entry)) || [];
  if (port && port !== (server.port || (server.protocol === "https:" ? "443" : "80"))) return false;
  if (isIP(host)) return host === name;
  return host === name || host.endsWith(name.replace(/^\*?\.?/, "."));
}

function inNetwork(host: string, network: string): boolean {
  const [address, bits] = network.split("/");
  const family = isIP(host) === 6 ? "ipv6" : "ipv4";
  try {
    const list = new BlockList();
    list.addSubnet(address, Number(bits), family);
    return list.check(host, family);
  } catch {
    return false; // a network of the other family, or not a network
  }
}

/** Returns the options of a request to the proxy itself. */
export function proxyRequest(proxy: string) {
  const { protocol, hostname, port, auth } = urlToHttpOptions(new URL(proxy));
  const headers: Record<string, string> = {};
  if (auth) headers["Proxy-Authorization"] = `Basic ${Buffer.from(auth).toString("base64")}`;
  // Node would take the name in the certificate from the Host header, which names the server.
  const servername = isIP(hostname!) ? "" : hostname!;
  return { protocol, hostname, port, servername, headers };
}

/** The proxy made no connection to the server, so nothing was sent. */
export class TunnelError extends Error {}

type Connected = (error: Error | null, socket?: Socket) => void;
type Connector = { createConnection(options: object, done: Connected): Socket | void };

/** Makes an agent open each of its connections with a CONNECT request. */
export function tunnel(agent: https.Agent, proxy: string, server: URL): void {
  const connector = agent as unknown as Connector;
  const startTls = connector.createConnection.bind(agent);
  const path = `${server.hostname}:${server.port || 443}`;
  const target = { ...proxyRequest(proxy), method: "CONNECT", path, agent: false };
  target.headers.Host = path;
  connector.createConnection = (options, done) => {
    const request = (target.protocol === "https:" ? https : http).request(target);
    const timer = setTimeout(() => request.destroy(new Error("timed out")), TRY_TIMEOUT);
    const fail = (why: string) => {
      clearTimeout(timer);
      done(new TunnelError(`the proxy ${new URL(proxy).host} failed: ${why}`));
    };
    request.on("error", (error: NodeJS.ErrnoException) => fail(error.message || `${error.code}`));
    request.on("connect", ({ statusCode = 0 }, socket: Socket) => {
      if (statusCode < 200 || statusCode > 299) {
        socket.destroy();
        return fail(`HTTP ${statusCode}`);
      }
      clearTimeout(timer);
      try {
        done(null, startTls({ ...options, socket: socket.setNoDelay() }, done) as Socket);
      } catch (error) {
        socket.destroy(); // the TLS options are invalid
        done(error as Error);
      }
    });
    request.end();
  };
}
