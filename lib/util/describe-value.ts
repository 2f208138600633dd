const STRING_LENGTH_MAX = 40;

/** Describes a wrong argument for an error message, so that `1` and `'1'` look different. */
export function describeValue(value: unknown): string {
  if (typeof value === 'string') {
    const isLong = value.length > STRING_LENGTH_MAX;
    return isLong ? `a string of ${Buffer.byteLength(value)} bytes` : JSON.stringify(value);
  }
  if (typeof value === 'function') return 'a function';
  if (typeof value !== 'object' || value === null) return String(value);
  if (Array.isArray(value)) return `an array of length ${value.length}`;
  const { name = 'Object' } = value.constructor ?? {};
  return name === 'Object' ? 'an object' : `an instance of ${name}`;
}
