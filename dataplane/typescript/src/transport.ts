// One try of one call.

import * as http from "node:http";
import * as https from "node:https";
import type { TLSSocket } from "node:tls";
import { urlToHttpOptions } from "node:url";
import type { Answers, Procedure } from "./api";
import { findRejection } from "./details";
import type { Endpoint } from "./endpoint";
import { FairleadError, fromRejection } from "./errors";
import { proxyRequest, tunnel, TunnelError } from "./proxy";
import { DELAY_MAX, TRY_TIMEOUT } from "./retry";
import { headerMilliseconds } from "./retry-after";
import { clearTimeout, performance, setTimeout } from "./timers";

// Firewalls and load balancers drop idle connections without notice, few sooner than 30 s.
const POOL = { keepAlive: true, maxFreeSockets: 16, timeout: 30_000, noDelay: true };

/** Younger jobs are sent without their ages, so that an ordinary first try has no such header. */
const AGE_MIN = 250;

export const FOREIGN = "not a Fairlead response";

export interface TryOptions {
  tenant?: string;
  cell?: string;
  timeout?: number;
  signal?: AbortSignal;
  /** When the application asked to submit each job, so that SLO reports count an outage. */
  jobs?: readonly { began: number }[];
}

export class Transport {
  readonly #url: string;
  readonly #agent: http.Agent;
  readonly #target: http.RequestOptions;
  readonly #prefix: string;
  readonly #headers: Record<string, string>;
  readonly #idleSince = new WeakMap<object, number>();

  constructor(endpoint: Endpoint, cell?: string) {
    const url = new URL(endpoint.url);
    const { tls, proxy } = endpoint;
    const { protocol, hostname, port } = urlToHttpOptions(url);
    this.#url = endpoint.url;
    // A proxy tunnels HTTPS, and forwards plain requests that name their whole URL.
    const forwarder = proxy && !tls ? proxyRequest(proxy) : undefined;
    const peer = forwarder ?? { protocol, hostname, port };
    const secure = peer.protocol === "https:";
    this.#agent = secure ? new https.Agent({ ...POOL, ...tls }) : new http.Agent(POOL);
    this.#agent.on("free", (socket) => this.#idleSince.set(socket, performance.now()));
    if (proxy && tls) tunnel(this.#agent as https.Agent, proxy, url);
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
    if (cell) this.#headers["Fairlead-Cell"] = encodeURIComponent(cell);
  }

  /** Resolves with the server's answer. Rejects with a FairleadError, or the signal's reason. */
  async post<P extends Procedure>(to: P, body: string, options: TryOptions): Promise<Answers[P]> {
    const { tenant, cell, signal, jobs, timeout = TRY_TIMEOUT } = options;
    signal?.throwIfAborted();
    const path = this.#prefix + to;
    const request = http.request({ ...this.#target, path, headers: this.#headers, signal });
    if (tenant) request.setHeader("Fairlead-Tenant", encodeURIComponent(tenant));
    if (cell) request.setHeader("Fairlead-Cell", encodeURIComponent(cell));
    const late = () => request.destroy(new Error(`timed out after ${Math.round(timeout)} ms`));
    const timer = setTimeout(late, timeout);
    const began = performance.now();
    if (jobs?.some((job) => began - job.began >= AGE_MIN)) {
      const ages = jobs.map((job) => Math.max(0, Math.floor(began - job.began)));
      request.setHeader("Fairlead-Age-Ms", ages.join());
    }
    let response: Response;
    try {
      response = await exchange(request, body);
    } catch (error) {
      // A NAT or load balancer forgets all connections at once, and each would cost a timeout. The
      // caller's own timeout is weaker evidence, so keep what has worked in the meantime.
      this.#closeIdle(signal?.aborted ? began : Infinity);
      signal?.throwIfAborted();
      throw this.#unanswered(request, error as NodeJS.ErrnoException);
    } finally {
      clearTimeout(timer);
    }
    signal?.throwIfAborted();
    return interpret(response) as Answers[P];
  }

  /** Closes the idle connections now, and the others when their calls end. */
  close(): void {
    this.#agent.maxFreeSockets = 0;
    this.#closeIdle(Infinity);
  }

  #closeIdle(unusedSince: number): void {
    for (const socket of Object.values(this.#agent.freeSockets).flat()) {
      if (socket && (this.#idleSince.get(socket) ?? 0) <= unusedSince) socket.destroy();
    }
  }

  #unanswered(request: http.ClientRequest, error: NodeJS.ErrnoException): FairleadError {
    const why = error.message || error.code;
    if ((request.socket as TLSSocket | null)?.authorizationError) {
      return new FairleadError(
        "unauthenticated",
        `the certificate of ${this.#url} is not trusted (${why}): ` +
          "check the address, and give the cluster's ca.crt as caFile or FAIRLEAD_CA_FILE",
        { cause: error },
      );
    }
    const unsent =
      error.code === "ECONNREFUSED" ||
      error.syscall === "getaddrinfo" ||
      error instanceof TunnelError;
    const message = `${unsent ? "cannot connect to" : "no answer from"} ${this.#url}: ${why}`;
    return new FairleadError("unavailable", message, { outcomeUnknown: !unsent, cause: error });
  }
}

interface Response {
  head: http.IncomingMessage;
  chunks: Buffer[];
}

function exchange(request: http.ClientRequest, body: string): Promise<Response> {
  return new Promise((resolve, reject) => {
    request.on("error", reject).on("response", (head) => {
      const chunks: Buffer[] = [];
      head.on("data", (chunk) => chunks.push(chunk));
      head.on("error", reject).on("end", () => resolve({ head, chunks }));
    });
    request.end(body);
  });
}

/** Only a refusal with a Rejection is Fairlead's. Any other may be a proxy's, and is retried. */
function interpret({ head, chunks }: Response): object {
  const status = head.statusCode ?? 0;
  const text = Buffer.concat(chunks).toString();
  let refusal: FairleadError;
  try {
    const answer = JSON.parse(text);
    if (status === 200 && answer && typeof answer === "object") return answer;
    refusal = fromRejection(findRejection(answer.details));
  } catch {
    const asked = headerMilliseconds(head.headers["retry-after"] ?? "", Date.now());
    refusal = foreign(`HTTP ${status} ${JSON.stringify(text.slice(0, 160).trim())}`, {
      outcomeUnknown: status < 300 || status >= 500,
      retryAfter: Math.min(asked, DELAY_MAX), // a proxy can only guess
    });
  }
  throw refusal;
}

export function foreign(what: string, details?: Partial<FairleadError>): FairleadError {
  const message = `${FOREIGN} (${what}): check the address and any proxy`;
  return new FairleadError("unavailable", message, { outcomeUnknown: true, ...details });
}
