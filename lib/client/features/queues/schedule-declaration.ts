import { ONCE_WINDOW_MS_MAX, QUEUE_OPERATIONS } from '../../../protocol/client/queue-operations.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { findCronProblem, findNextTick } from '../../../util/cron.ts';
import { CRON_HINTS } from '../../calls/job-options.ts';
import { checkArgument, checkOptions, encodeValue } from '../../calls/validate.ts';
import { clientError } from '../../common/request.ts';
import type { JobArguments } from './options.ts';
import type { ScheduleOptions } from './types.ts';

const PUBLISH = QUEUE_OPERATIONS['queue.publish'].args;
/** The key of a tick is kept for this many further ticks or a day, for processes whose clocks are late. */
const [MARGIN_TICKS, MARGIN_MS_MAX] = [3600, 86_400_000];

/** The validated arguments of a call of `Queue.schedule`. Its times are epoch milliseconds. */
export class ScheduleDeclaration {
  readonly queue: string;
  readonly name: string;
  readonly value: Raw;
  readonly #cron: string;
  readonly #timeZone: string;
  readonly #priority: number | undefined;

  /** @throws {RaftmqError} With code `BAD_REQUEST`. */
  constructor(queue: string, name: string, options: ScheduleOptions) {
    checkArgument('schedule', 'name', name, PUBLISH.queue);
    checkOptions('schedule', options, ['cron', 'value', 'timeZone', 'priority'], CRON_HINTS);
    const [priority, timeZone] = [options.priority ?? 0, options.timeZone ?? 'UTC'];
    checkArgument('schedule', 'priority', priority, PUBLISH.priority);
    const problem = findCronProblem(options.cron, timeZone);
    if (problem !== null) throw clientError('schedule', 'BAD_REQUEST', problem);
    this.queue = queue;
    this.name = name;
    this.value = encodeValue('schedule', options.value);
    this.#cron = options.cron;
    this.#timeZone = timeZone;
    this.#priority = Number(priority) || undefined;
  }

  /** Names the schedule in a message. */
  get subject(): string {
    return `the schedule ${this.name} of the queue ${this.queue}`;
  }

  hasSameTicks(other: ScheduleDeclaration): boolean {
    return this.#cron === other.#cron && this.#timeZone === other.#timeZone;
  }

  findNextTick(afterMs: number): number {
    return findNextTick(this.#cron, this.#timeZone, afterMs);
  }

  /** Returns the last tick up to `nowMs`. It bisects, because a long outage misses many ticks. */
  findLatestTick(firstTickMs: number, nowMs: number): number {
    let [latest, end] = [firstTickMs, nowMs];
    while (this.findNextTick(latest) <= end) {
      const middle = Math.floor((latest + end) / 2);
      const tick = this.findNextTick(middle);
      if (tick <= end) latest = tick;
      else end = middle;
    }
    return latest;
  }

  /** Every process uses the same `once` key for a tick, and the key outlasts the next tick. */
  toJobArguments(tickMs: number, nextTickMs: number): JobArguments {
    const gapMs = nextTickMs - tickMs;
    const marginMs = Math.min(gapMs * MARGIN_TICKS, MARGIN_MS_MAX);
    const window = Math.min(gapMs + marginMs, ONCE_WINDOW_MS_MAX);
    return { once: `schedule/${this.name}/${tickMs}`, window, priority: this.#priority };
  }
}
