// Where the server is and which key to use: from options, the environment or `fairlead dev`.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { badField, type Names } from "./errors";
import { findProxy, isLoopback } from "./proxy";
import * as settings from "./settings";

/** The module @opentelemetry/api. Its own types are not used, because it may not be installed. */
export interface OpenTelemetry {
  readonly ROOT_CONTEXT: any;
  readonly context: any;
  readonly trace: any;
}

export interface ConnectionOptions {
  /** The server's URL; FAIRLEAD_ADDR by default. */
  addr?: string;
  /**
   * An API key. By default FAIRLEAD_TOKEN, the content of FAIRLEAD_TOKEN_FILE, or the key of a
   * `fairlead dev` in the current directory.
   */
  token?: string;
  /** The cluster's ca.crt. By default FAIRLEAD_CA_FILE, or Node's own authorities. */
  caFile?: string;
  /** Passed to `tls.connect`, such as for a client certificate. Certificates and keys are PEM. */
  tls?: { ca?: string; cert?: string; key?: string; servername?: string };
  /** Allow http:// to another machine; FAIRLEAD_ALLOW_PLAIN by default. */
  allowPlain?: boolean;
  /** An HTTP proxy's URL, or false for none. By default HTTPS_PROXY, HTTP_PROXY and NO_PROXY. */
  proxy?: string | false;
  /** The module @opentelemetry/api, or false for no spans. By default it is used if installed. */
  openTelemetry?: OpenTelemetry | false;
}

export const CONNECTION_OPTIONS: Names<ConnectionOptions> = {
  addr: true,
  token: true,
  caFile: true,
  tls: true,
  allowPlain: true,
  proxy: true,
  openTelemetry: true,
};

export interface Endpoint {
  url: string;
  token: string;
  tls: ConnectionOptions["tls"];
  proxy?: string;
  /** The sample tenant of `fairlead dev`, for a client that names none. */
  tenant: string;
}

export interface DevCredentials {
  addr: string;
  keys: { name: string; tenant: string; secret: string }[];
}

export function resolve(role: "application" | "worker", options: ConnectionOptions): Endpoint {
  const { env } = process;
  let addr = options.addr || env.FAIRLEAD_ADDR;
  let token = options.token || env.FAIRLEAD_TOKEN;
  let tenant = "";
  if (env.FAIRLEAD_TOKEN_FILE) token ||= readText("FAIRLEAD_TOKEN_FILE", env.FAIRLEAD_TOKEN_FILE);
  if (!token) ({ addr, token, tenant } = fromDev(role, addr));
  token = token.trim();
  if (!/^[!-~]+$/.test(token)) {
    throw badField("token", "has characters that no API key has: give only the secret");
  }

  const url = parseAddr(addr || "http://127.0.0.1:7700");
  const secure = url.protocol === "https:";
  const allowPlain = options.allowPlain ?? settings.flag("FAIRLEAD_ALLOW_PLAIN");
  if (!secure && !allowPlain && !isLoopback(url)) {
    const remedy = "use https, or set allowPlain if the network is trusted";
    throw badField("addr", `${addr} would send the key unencrypted to another machine: ${remedy}`);
  }
  const caFile = options.caFile || env.FAIRLEAD_CA_FILE;
  const tls = secure ? { ca: caFile ? authority(caFile) : undefined, ...options.tls } : undefined;
  const proxy = findProxy(url, options.proxy);
  return { url: url.href.replace(/\/+$/, ""), token, tls, proxy, tenant };
}

function parseAddr(addr: string): URL {
  try {
    const bare = !addr.includes("://");
    let url = new URL(bare ? `http://${addr}` : addr);
    if (bare && !isLoopback(url)) url = new URL(`https://${addr}`);
    if (/^https?:$/.test(url.protocol) && !/[@?#]/.test(addr)) return url;
  } catch {
    // Reported below.
  }
  throw badField("addr", "is not a server's URL: give one like https://jobs.example.com:7700");
}

function fromDev(role: string, addr?: string): { addr: string; token: string; tenant: string } {
  const path = join(process.env.FAIRLEAD_DEV_DIR || "fairlead-dev", "credentials.json");
  try {
    const dev: DevCredentials = JSON.parse(readText("token", path));
    const token = dev.keys.find((key) => key.name === role)?.secret;
    const tenant = dev.keys.find((key) => key.tenant)?.tenant ?? "";
    addr ||= dev.addr;
    // A directory that came from elsewhere must not direct jobs to another machine.
    if (token && isLoopback(parseAddr(addr))) return { addr, token, tenant };
  } catch {
    // The remedy is the same whether the file is absent or damaged.
  }
  const remedy = "pass it, set FAIRLEAD_TOKEN, or run `fairlead dev` in this directory";
  throw badField("token", `is missing: ${remedy}`);
}

function authority(path: string): string {
  const pem = readText("caFile", path);
  if (pem.includes("BEGIN CERTIFICATE")) return pem;
  throw badField("caFile", `${path} has no certificate: give the ca.crt`);
}

function readText(setting: string, path: string): string {
  try {
    const data = readFileSync(path);
    if (data[0] === 0xfe) data.swap16();
    return new TextDecoder(data[0] === 0xff ? "utf-16le" : "utf-8").decode(data);
  } catch (error) {
    throw badField(setting, `cannot be read: ${(error as Error).message}`);
  }
}
