// The session's side of lease extensions and the checkpoints that they carry.

import { BATCH_ITEMS_MAX, leaseKey, type WorkerAnswer } from "./api";
import type { Held } from "./ledger";
import type { ToSlots } from "./messages";

/** Keeps a Report below the server's request size limit, even if every byte is escaped. */
const CHECKPOINTS_MAX = 32;
/** The same for logs. */
const LOGS_BYTES_MAX = 96 << 10;

/** Removes and returns the first leases, as many as one Report may extend. */
export function takeChunk(all: Held[]): Held[] {
  let [count, checkpoints, logs] = [0, 0, 0];
  for (const held of all) {
    const full = checkpoints === CHECKPOINTS_MAX || logs > LOGS_BYTES_MAX;
    if (full || count === BATCH_ITEMS_MAX) break;
    if (held.checkpoint) checkpoints++;
    logs += held.log?.bytesDue ?? 0;
    count++;
  }
  return all.splice(0, count);
}

export function extensionOf(held: Held): object {
  const { ref, lease, started, progress, used: resources, checkpoint, canYield } = held;
  const unstarted = lease && started === undefined ? true : undefined;
  const fields = { progress, resources, unstarted, canYield, checkpoint: checkpoint?.state };
  return { ...ref, ...fields, stepped: held.stepped, ...held.log?.forExtension() };
}

/** Passes the response to an extension on to the handlers. `sent` has each lease's checkpoint. */
export function answerCheckpoints(
  part: Held[],
  sent: Held["checkpoint"][],
  { checkpoints = [], yields = [] }: WorkerAnswer,
  send: (message: ToSlots) => void,
): void {
  const results = new Map(checkpoints.map((result) => [leaseKey(result), result]));
  const asked = new Set(yields.map(leaseKey));
  part.forEach((held, i) => {
    const [key, checkpoint] = [leaseKey(held.ref), sent[i]];
    if (asked.has(key) !== !!held.asked) {
      send({ type: "yield", key, asked: (held.asked = asked.has(key)) });
    }
    if (!checkpoint) return;
    const result = results.get(key);
    const error = result ? result.rejection?.message : "its lease is no longer valid";
    if (!error && held.checkpoint === checkpoint) held.checkpoint = undefined;
    const again = result?.rejection?.retryAfter !== undefined;
    send({ type: "stored", key, version: checkpoint.version, error, again });
  });
}
