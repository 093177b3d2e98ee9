// An attempt's log. The handler's thread formats each line and sends it at once, so that the
// session has it even if the handler then blocks the event loop.

import { format } from "node:util";

/** Takes the same arguments as `console`. */
export type Logger = Record<"debug" | "info" | "warn" | "error", (...values: unknown[]) => void>;

/** An unchanged log is sent with every tenth extension, because a new leader does not know it. */
const RESEND_EVERY = 10;

export function createLogger(write: (line: string) => void): Logger {
  const at =
    (level: string) =>
    (...values: unknown[]) =>
      write(`${new Date().toISOString()} ${level} ${format(...values)}\n`);
  return { debug: at("DEBUG"), info: at("INFO"), warn: at("WARN"), error: at("ERROR") };
}

/** The last bytes of a log. */
export class Tail {
  #text = "";
  #truncated = false;
  #extensionsToSkip = 0;

  constructor(private readonly bytesMax: number) {}

  add(line: string): void {
    this.#text += line;
    this.#extensionsToSkip = 0;
    if (this.#text.length > 2 * this.bytesMax) this.#trim();
  }

  /** The log as an Outcome or an Extension carries it. */
  get fields(): { log: string; logTruncated: boolean } {
    this.#trim();
    return { log: this.#text, logTruncated: this.#truncated };
  }

  /** The most bytes of log that the next extension carries. */
  get bytesDue(): number {
    return this.#extensionsToSkip > 0 ? 0 : Math.min(3 * this.#text.length, this.bytesMax);
  }

  /** Like `fields`, but undefined if a recent extension had the same log. */
  forExtension(): Tail["fields"] | undefined {
    if (--this.#extensionsToSkip >= 0) return undefined;
    this.#extensionsToSkip = RESEND_EVERY - 1;
    return this.fields;
  }

  /** Notes that an extension did not arrive. */
  resend(): void {
    this.#extensionsToSkip = 0;
  }

  /** Also makes the text valid Unicode, which the server insists on. */
  #trim(): void {
    const bytes = Buffer.from(this.#text);
    let start = Math.max(0, bytes.length - this.bytesMax);
    while ((bytes[start] & 0xc0) === 0x80) start++; // the rest of a character that was cut
    this.#truncated ||= start > 0;
    this.#text = bytes.toString("utf8", start);
  }
}
