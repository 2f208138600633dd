const INTEGER = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });
const TIME = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });
const LIST = new Intl.ListFormat('en');

export function formatInteger(value: number): string {
  return INTEGER.format(value);
}

export function formatCount(value: number, singular: string, plural = `${singular}s`): string {
  return `${formatInteger(value)} ${value === 1 ? singular : plural}`;
}

export function formatDuration(ms: number): string {
  if (ms < 10) return `${SHORT.format(ms)} ms`;
  if (ms < 1000) return `${formatInteger(ms)} ms`;
  if (ms < 60_000) return `${SHORT.format(ms / 1000)} s`;
  if (ms < 3_600_000) return `${formatInteger(ms / 60_000)} min`;
  const hours = ms / 3_600_000;
  return hours < 48 ? `${formatInteger(hours)} h` : `${formatInteger(hours / 24)} days`;
}

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

export function formatBytes(bytes: number): string {
  const unit = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** unit;
  return `${value < 10 ? SHORT.format(value) : formatInteger(value)} ${UNITS[unit]}`;
}

/** Formats ms since the epoch in the browser's time zone, with the date unless it is today. */
export function formatTime(at: number, now = Date.now()): string {
  const isToday = DAY.format(at) === DAY.format(now);
  return isToday ? TIME.format(at) : `${DAY.format(at)} ${TIME.format(at)}`;
}

export function formatNodes(ids: readonly number[]): string {
  const sorted = [...ids].sort((a, b) => a - b).map(String);
  return `${sorted.length === 1 ? 'node' : 'nodes'} ${LIST.format(sorted)}`;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
