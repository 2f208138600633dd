const QUOTED_CHARACTERS_MAX = 40;

/** Formats an untrusted value for an error message: escaped, on one line and truncated. */
export function quote(value: unknown): string {
  if (typeof value === 'number') return `${value}`;
  if (typeof value !== 'string') return `a value of type ${typeof value}`;
  const quoted = JSON.stringify(value.slice(0, QUOTED_CHARACTERS_MAX));
  return value.length > QUOTED_CHARACTERS_MAX ? `${quoted}…` : quoted;
}
