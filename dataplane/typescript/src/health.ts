// The worker's probes. The session's thread serves them, so they answer while a handler blocks.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { badField } from "./errors";

export interface Address {
  host?: string;
  port: number;
}

/** For each path, why its probe fails, if it does. */
export type Probes = Map<string, () => string | undefined>;

export function parseListen(given?: string | number): Address | undefined {
  if (given === undefined || given === "off") return undefined;
  const [, host, port] = /^(?:\[?(.*?)\]?:)?(\d+)$/.exec(String(given)) ?? [];
  if (Number(port) <= 65535) return { host: host || undefined, port: Number(port) };
  throw badField("healthListen", `is "${given}": give an address such as :8081, or off`);
}

/** Resolves with the URL. The listener closes with its thread. */
export async function serveHealth(address: Address, probes: Probes): Promise<string> {
  const server = createServer(({ url = "" }, response) => {
    const probe = probes.get(url.split("?")[0]);
    const problem = probe ? probe() : `not found: use ${[...probes.keys()].join(" or ")}`;
    response.writeHead(problem ? (probe ? 503 : 404) : 200, { "Content-Type": "text/plain" });
    response.end(`${problem ?? "ok"}\n`);
  });
  try {
    await once(server.listen(address), "listening");
  } catch (error) {
    throw badField("healthListen", `cannot be used: ${(error as Error).message}`);
  }
  const { address: host, port } = server.address() as AddressInfo;
  return `http://${host.includes(":") ? `[${host}]` : host}:${port}`;
}
