/** The estimated memory overhead of one object. */
const OBJECT_BYTES = 64;
/** The same for an item of a list, such as a short string. */
const ITEM_BYTES = 16;

/** Estimates the memory that a buffered change takes. */
export function estimateChangeBytes(change: {
  readonly key: string;
  readonly value?: unknown;
}): number {
  return OBJECT_BYTES + change.key.length + estimateBytes(change.value);
}

/** Estimates the memory that a decoded value takes. */
export function estimateBytes(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 8;
  if (value instanceof Uint8Array) return OBJECT_BYTES + value.length;
  if (Array.isArray(value))
    return value.reduce((sum, item) => sum + ITEM_BYTES + estimateBytes(item), OBJECT_BYTES);
  const fields = value instanceof Map ? [...value] : Object.entries(value);
  return fields.reduce(
    (sum, [name, item]) => sum + estimateBytes(name) + estimateBytes(item),
    OBJECT_BYTES,
  );
}
