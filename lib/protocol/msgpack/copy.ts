import { decodeWithoutMsgpackr } from './decode.ts';
import { pack } from './encode.ts';
import { Raw } from './raw.ts';

/**
 * Returns a deep copy of a decoded value. `structuredClone` would turn a Buffer into a Uint8Array and
 * a Raw into a plain object, and lose the nanoseconds of a timestamp.
 */
export function copyDecoded(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(copyDecoded);
  if (value instanceof Uint8Array) return Buffer.from(value);
  if (value instanceof Raw) return new (value.constructor as typeof Raw)(Buffer.from(value.bytes));
  if (value instanceof Date) return decodeWithoutMsgpackr(pack(value), 0, true);
  if (value instanceof Map)
    return new Map([...value].map(([key, item]) => [copyDecoded(key), copyDecoded(item)]));
  // A spread keeps a field named `__proto__` as a field, and so does an assignment after it.
  const copy: Record<string, unknown> = { ...value };
  for (const name of Object.keys(copy)) copy[name] = copyDecoded(copy[name]);
  return copy;
}
