import { toText } from '../../../protocol/msgpack/to-text.ts';

/** A value of up to about this many characters is formatted whole, so its length can be shown. */
const MEASURED_LENGTH_MAX = 2000;

/** Formats the start of a value. Formatting all of a large one would block the event loop. */
export function formatPreview(value: unknown, maxLength: number): string {
  const budget = { left: Math.max(maxLength, MEASURED_LENGTH_MAX) };
  const text = toText(clip(value, budget));
  if (budget.left < 0) return `${text.slice(0, maxLength)}…`;
  if (text.length <= maxLength) return text;
  return `${text.slice(0, maxLength)}… (${text.length} characters)`;
}

/** The number of characters that may still be copied. It is negative once the text is longer. */
type Budget = { left: number };

/** Copies the start of a value. No part is charged more characters than its text has. */
function clip(value: unknown, budget: Budget): unknown {
  budget.left -= 1;
  if (typeof value === 'string' || value instanceof Uint8Array) {
    const end = Math.max(0, budget.left) + 3;
    budget.left -= value.length;
    return typeof value === 'string' ? value.slice(0, end) : value.subarray(0, end);
  }
  if (Array.isArray(value)) return clipEach(value, budget, (item) => clip(item, budget));
  if (value instanceof Map) {
    return new Map(
      clipEach(value, budget, ([key, item]) => [clip(key, budget), clip(item, budget)]),
    );
  }
  if (value === null || Object.getPrototypeOf(value ?? 0) !== Object.prototype) return value;
  const fields = value as Readonly<Record<string, unknown>>;
  return Object.fromEntries(
    clipEach(Object.keys(fields), budget, (name) => [
      clip(name, budget),
      clip(fields[name], budget),
    ]),
  );
}

function clipEach<T, const R>(items: Iterable<T>, budget: Budget, clipItem: (item: T) => R): R[] {
  const clipped: R[] = [];
  for (const item of items) {
    if (budget.left < 0) break;
    clipped.push(clipItem(item));
    // A comma or a closing bracket follows each item.
    budget.left -= 1;
  }
  return clipped;
}
