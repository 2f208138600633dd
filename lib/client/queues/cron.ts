import { Cron } from 'croner';
import { describeValue } from '../../util/describe-value.ts';
import { clientError } from '../request.ts';

/** The times that a cron expression names, in epoch milliseconds. */
export class CronTicks {
  readonly #cron: Cron;

  /** @throws {RaftmqError} With code `BAD_REQUEST`, also if there is no tick after `nowMs`. */
  constructor(expression: unknown, timeZone: unknown, nowMs: number) {
    checkTimeZone(timeZone);
    const fieldCount = typeof expression === 'string' ? expression.trim().split(/\s+/).length : 0;
    const reject = (problem: string): never => {
      const message = `cron ${describeValue(expression)} ${problem}; for example, '30 6 * * 1-5' is 6:30 on weekdays`;
      throw clientError('schedule', 'BAD_REQUEST', message);
    };
    if (fieldCount !== 5 && fieldCount !== 6)
      reject('must have five fields, or six with seconds first');
    try {
      this.#cron = new Cron((expression as string).trim(), { timezone: timeZone });
    } catch (reason) {
      throw reject(`is invalid: ${(reason as Error).message.replace(/^\w+: |\.$/g, '')}`);
    }
    if (this.next(nowMs) === Number.POSITIVE_INFINITY) reject('never matches a date');
  }

  /** Returns the first tick after a time, or infinity. */
  next(afterMs: number): number {
    return this.#cron.nextRun(new Date(afterMs))?.getTime() ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the last tick up to `nowMs`. It bisects, because a long outage misses many ticks. */
  latest(firstTickMs: number, nowMs: number): number {
    let [latest, end] = [firstTickMs, nowMs];
    while (this.next(latest) <= end) {
      const middle = Math.floor((latest + end) / 2);
      const tick = this.next(middle);
      if (tick <= end) latest = tick;
      else end = middle;
    }
    return latest;
  }
}

function checkTimeZone(timeZone: unknown): asserts timeZone is string {
  try {
    if (typeof timeZone === 'string' && new Intl.DateTimeFormat('en', { timeZone })) return;
  } catch {
    // The error below says what is expected.
  }
  const message = `timeZone must be an IANA time zone such as 'Europe/Berlin', found ${describeValue(timeZone)}`;
  throw clientError('schedule', 'BAD_REQUEST', message);
}
