import { attempt } from './attempt.ts';

/** Returns the milliseconds by which the clocks of a time zone are ahead of UTC at a time. */
export type OffsetReader = (timeMs: number) => number;

/** The IANA database has about 600 names, and there are thousands of fixed offsets. */
const CACHED_ZONES_MAX = 1000;
const OFFSET = /([+\u2212-])(\d+):(\d+)(?::(\d+))?$/;

const readers = new Map<string, OffsetReader>();

/** Returns the offsets of a time zone, or `null` if this runtime does not know its name. */
export function findTimeZone(timeZone: string): OffsetReader | null {
  if (timeZone === 'UTC') return () => 0;
  const cached = readers.get(timeZone);
  if (cached !== undefined) return cached;
  const read = findIanaZone(timeZone) ?? findIcuZone(timeZone);
  if (read === null) return null;
  if (readers.size === CACHED_ZONES_MAX) readers.clear();
  readers.set(timeZone, read);
  return read;
}

function findIanaZone(timeZone: string): OffsetReader | null {
  const read: OffsetReader = (timeMs) =>
    new Temporal.ZonedDateTime(BigInt(timeMs) * 1_000_000n, timeZone).offsetNanoseconds / 1e6;
  return attempt(() => read(0)) === null ? null : read;
}

/**
 * Stored jobs can have names that only ICU knows, such as `PST` and `SystemV/EST5`, which `Temporal`
 * rejects. The first formatter of a process takes several megabytes, so no other zone creates one.
 */
function findIcuZone(timeZone: string): OffsetReader | null {
  const options = { timeZone, timeZoneName: 'longOffset' } as const;
  const format = attempt(() => new Intl.DateTimeFormat('en', options));
  return format && ((timeMs) => parseOffset(format.format(timeMs)));
}

/** Parses the end of a text such as `GMT+05:45`. A plain `GMT` is an offset of zero. */
function parseOffset(text: string): number {
  const [, sign = '+', hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(text) ?? [];
  const ms = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000;
  return sign === '+' ? ms : -ms;
}
