import prettyMs from 'pretty-ms';

const INTEGER_FORMAT = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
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
  return prettyMs(ms, { unitCount: 2, millisecondsDecimalDigits: ms < 10 ? 1 : 0 });
}

/** Formats a duration that is a setting, and so must not be rounded. */
export function formatInterval(intervalMs: number): string {
  return prettyMs(intervalMs, { separateMilliseconds: true });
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
