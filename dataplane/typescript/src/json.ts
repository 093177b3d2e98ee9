// JSON in which integers beyond 2^53 are bigint. They pass through the built-in functions as
// strings with a random mark, which no document can contain by chance or by design.

import { randomUUID } from "node:crypto";

const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

export function stringify(value: unknown): string | undefined {
  if (!("toJSON" in BigInt.prototype)) {
    try {
      return JSON.stringify(value);
    } catch {
      // Probably a bigint. Any other cause throws again below.
    }
  }
  return JSON.stringify(value, markBigint)?.replace(MARKED, "$1");
}

// Many applications give bigint a toJSON, which has already run when a replacer is called.
function markBigint(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const exact = typeof value === "bigint" ? value : this[key];
  return typeof exact === "bigint" ? MARK + exact : value;
}

export function parse(text: string): unknown {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${MARK}${token}"` : token,
  );
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value,
  );
}
