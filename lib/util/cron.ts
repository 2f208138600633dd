import { CronCalendar } from './cron-calendar.ts';
import { describeValue } from './describe-value.ts';
import { findTimeZone, type OffsetReader } from './time-zone.ts';

const [SECOND_MS, DAY_MS] = [1000, 86_400_000];
/** This bounds the time to parse. An expression that lists every value of every field is shorter. */
const EXPRESSION_LENGTH_MAX = 1000;
/** There are no ticks after the year 9999, so that the search stays within the range of `Date`. */
const END_MS = Date.UTC(10_000, 0);

const NAMED_EXPRESSIONS: ReadonlyMap<string, string> = new Map([
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
  ['@monthly', '0 0 1 * *'],
  ['@weekly', '0 0 * * 0'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@hourly', '0 * * * *'],
]);

/** Returns what is wrong with a cron expression or its time zone, or `null`. The default is UTC. */
export function findCronProblem(cron: unknown, timeZone: unknown = 'UTC'): string | null {
  if (typeof timeZone !== 'string' || findTimeZone(timeZone) === null)
    return `timeZone must be an IANA time zone such as 'Europe/Berlin', found ${describeValue(timeZone)}`;
  const calendar = parse(cron);
  if (typeof calendar !== 'string' && calendar.findMatch(0) < END_MS) return null;
  const problem = typeof calendar === 'string' ? calendar : 'never matches a date';
  return `cron ${describeValue(cron)} ${problem}; for example, '30 6 * * 1-5' is 6:30 on weekdays`;
}

/**
 * Returns the first tick after a time. It returns infinity if there is none, which includes an
 * invalid expression and a time zone that this runtime does not know.
 *
 * With fixed hours, a tick occurs when the local clock first reaches or passes a matching time. So a
 * skipped time ticks at the change, and a repeated time ticks once. An expression for every hour
 * ticks whenever the local clock shows a matching time, which keeps its interval.
 */
export function findNextTick(cron: string, timeZone: string | undefined, afterMs: number): number {
  const [calendar, offsetAt] = [parse(cron), findTimeZone(timeZone ?? 'UTC')];
  if (typeof calendar === 'string' || offsetAt === null) return Number.POSITIVE_INFINITY;
  let fromMs = (Math.floor(afterMs / SECOND_MS) + 1) * SECOND_MS;
  while (fromMs < END_MS) {
    const { offsetMs, lastMs, reachedMs } = findPeriod(offsetAt, fromMs);
    const matchMs = calendar.findMatch(calendar.matchesEveryHour ? fromMs + offsetMs : reachedMs);
    const tickMs = Math.max(fromMs, matchMs - offsetMs);
    if (tickMs <= lastMs) return tickMs;
    // The offset at a distant match may differ from this one, but never by more than a day.
    fromMs = Math.max(lastMs + SECOND_MS, tickMs - DAY_MS);
  }
  return Number.POSITIVE_INFINITY;
}

/** A span of time in which the offset of a time zone does not change. */
type Period = {
  readonly offsetMs: number;
  /** The last second of the period. */
  readonly lastMs: number;
  /** The first local time that the clock had not reached before the period. */
  readonly reachedMs: number;
};

/** Returns the period that starts at a whole second. No time zone changes twice in two days. */
function findPeriod(offsetAt: OffsetReader, startMs: number): Period {
  const lastMs = startMs + DAY_MS;
  let [lowMs, changeMs] = [startMs - DAY_MS, lastMs];
  const [before, after] = [offsetAt(lowMs), offsetAt(changeMs)];
  if (before === after) return { offsetMs: after, lastMs, reachedMs: startMs + after };
  while (changeMs - lowMs > SECOND_MS) {
    const middleMs = Math.floor((lowMs + changeMs) / 2 / SECOND_MS) * SECOND_MS;
    if (offsetAt(middleMs) === before) lowMs = middleMs;
    else changeMs = middleMs;
  }
  if (startMs < changeMs) return { offsetMs: before, lastMs: lowMs, reachedMs: startMs + before };
  if (startMs === changeMs) return { offsetMs: after, lastMs, reachedMs: changeMs + before };
  return { offsetMs: after, lastMs, reachedMs: Math.max(changeMs + before, startMs + after) };
}

/** Returns the calendar of an expression, or the rest of a sentence that says what is wrong. */
function parse(cron: unknown): CronCalendar | string {
  const shapeProblem = 'must have five fields, or six with seconds first, or be a name like @daily';
  if (typeof cron !== 'string') return shapeProblem;
  if (cron.length > EXPRESSION_LENGTH_MAX)
    return `must have at most ${EXPRESSION_LENGTH_MAX} characters`;
  const text = cron.trim();
  const fields = (NAMED_EXPRESSIONS.get(text.toLowerCase()) ?? text).split(/\s+/);
  if (fields.length === 5) fields.unshift('0');
  if (fields.length !== 6) return shapeProblem;
  try {
    return new CronCalendar(fields);
  } catch (reason) {
    return `is invalid: ${(reason as Error).message.replace(/^\w+: |\.$/g, '')}`;
  }
}
