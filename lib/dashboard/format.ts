const INTEGER_FORMAT = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const TWO_DIGIT_FORMAT = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });
const TIME_FORMAT = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY_FORMAT = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });
const DATE_FORMAT = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });
const LIST_FORMAT = new Intl.ListFormat('en');

export function formatInteger(value: number): string {
  return INTEGER_FORMAT.format(value);
}

export function formatCount(value: number, singular: string, plural = `${singular}s`): string {
  return `${formatInteger(value)} ${value === 1 ? singular : plural}`;
}

export function formatDuration(ms: number): string {
  if (ms < 10) return `${TWO_DIGIT_FORMAT.format(ms)} ms`;
  if (ms < 1000) return `${formatInteger(ms)} ms`;
  if (ms < 60_000) return `${TWO_DIGIT_FORMAT.format(ms / 1000)} s`;
  if (ms < 3_600_000) return `${formatInteger(ms / 60_000)} min`;
  const hours = ms / 3_600_000;
  return hours < 48 ? `${formatInteger(hours)} h` : `${formatInteger(hours / 24)} days`;
}

const INTERVAL_UNITS = [
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1000, 's'],
] as const;

/** Formats a duration that is a setting, and so must not be rounded. */
export function formatInterval(intervalMs: number): string {
  const [unitMs, unit] = INTERVAL_UNITS.find(([ms]) => intervalMs % ms === 0) ?? [1, 'ms'];
  return `${formatInteger(intervalMs / unitMs)} ${unit}`;
}

const BYTE_UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

export function formatBytes(bytes: number): string {
  const unit = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** unit;
  return `${value < 10 ? TWO_DIGIT_FORMAT.format(value) : formatInteger(value)} ${BYTE_UNITS[unit]}`;
}

/** Formats ms since the epoch in the browser's time zone, with the date unless it is today. */
export function formatTime(at: number, now = Date.now()): string {
  if (DATE_FORMAT.format(at) === DATE_FORMAT.format(now)) return TIME_FORMAT.format(at);
  const isThisYear = new Date(at).getFullYear() === new Date(now).getFullYear();
  return `${(isThisYear ? DAY_FORMAT : DATE_FORMAT).format(at)} ${TIME_FORMAT.format(at)}`;
}

export function formatNodes(ids: readonly number[]): string {
  const sorted = [...ids].sort((a, b) => a - b).map(String);
  return `${sorted.length === 1 ? 'node' : 'nodes'} ${LIST_FORMAT.format(sorted)}`;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
