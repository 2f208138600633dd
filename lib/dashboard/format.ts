const WHOLE = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });
const TIME = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
const DAY = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' });
const LIST = new Intl.ListFormat('en');

export function whole(value: number): string {
  return WHOLE.format(value);
}

export function count(value: number, name: string, names = `${name}s`): string {
  return `${whole(value)} ${value === 1 ? name : names}`;
}

export function duration(ms: number): string {
  if (ms < 10) return `${SHORT.format(ms)} ms`;
  if (ms < 1000) return `${whole(ms)} ms`;
  if (ms < 60_000) return `${SHORT.format(ms / 1000)} s`;
  if (ms < 3_600_000) return `${whole(ms / 60_000)} min`;
  const hours = ms / 3_600_000;
  return hours < 48 ? `${whole(hours)} h` : `${whole(hours / 24)} days`;
}

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'];

export function size(bytes: number): string {
  const unit = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** unit;
  return `${value < 10 ? SHORT.format(value) : whole(value)} ${UNITS[unit]}`;
}

/** In ms since the epoch, in the time of whoever looks; with the day if it is not today. */
export function clock(at: number, now = Date.now()): string {
  const isToday = DAY.format(at) === DAY.format(now);
  return isToday ? TIME.format(at) : `${DAY.format(at)} ${TIME.format(at)}`;
}

export function nodes(ids: readonly number[]): string {
  const sorted = [...ids].sort((a, b) => a - b).map(String);
  return `${sorted.length === 1 ? 'node' : 'nodes'} ${LIST.format(sorted)}`;
}

export function begun(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
