import { ONCE_WINDOW_MS_MAX, QUEUE_OPERATIONS } from '../../protocol/client/queue-operations.ts';
import { checkArgument, checkOptions, encodeValue } from '../calls/validate.ts';
import { sleep } from '../clock.ts';
import { isTransient } from '../error-policy.ts';
import type { RecipeEnvironment } from '../recipes/environment.ts';
import type { Arguments } from '../request.ts';
import { backoffMs, retry } from '../retry.ts';
import { warn } from '../warning.ts';
import { CronTicks } from './cron.ts';
import type { ScheduleOptions } from './types.ts';

const PUBLISH = QUEUE_OPERATIONS['queue.publish'].args;
/** Timers do not follow the wall clock, which can be set and also runs during a suspend. */
const SLEEP_MS_MAX = 10_000;
/** The interval between attempts after an error that only an operator can end, such as a full queue. */
const SLOW_RETRY_MS = 1000;
/** The key of a tick is kept for this many further ticks or a day, for processes whose clocks are late. */
const [MARGIN_TICKS, MARGIN_MS_MAX] = [3600, 86_400_000];

/**
 * Publishes a job at each tick of a cron expression, until it or its client is closed.
 * @example
 * const schedule = client.queue('reports').schedule('daily', { cron: '0 6 * * *', value: 'sales' });
 * await schedule.close();
 */
export class Schedule {
  /** @internal */
  readonly ended: Promise<void>;
  readonly #environment: RecipeEnvironment;
  readonly #name: string;
  readonly #args: Arguments;
  readonly #ticks: CronTicks;
  readonly #closed = new AbortController();
  /** The last tick that was published, or the time at which the schedule started. */
  #doneUntilMs: number;

  /** @internal */
  constructor(
    environment: RecipeEnvironment,
    queue: string,
    name: string,
    options: ScheduleOptions,
  ) {
    checkArgument('schedule', 'name', name, PUBLISH.queue);
    checkOptions('schedule', options, ['cron', 'value', 'timeZone', 'priority']);
    const priority = options.priority ?? 0;
    checkArgument('schedule', 'priority', priority, PUBLISH.priority);
    this.#environment = environment;
    this.#name = name;
    this.#ticks = new CronTicks(options.cron, options.timeZone ?? 'UTC', environment.clock.wall());
    this.#args = { queue, values: [encodeValue('schedule', options.value)], priority };
    this.#doneUntilMs = environment.clock.wall();
    this.ended = this.#run().catch((reason: unknown) => {
      if (!this.#closed.signal.aborted) warn(reason);
    });
  }

  /** Publishes no further jobs from this process. It is safe to call more than once. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.ended;
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #run(): Promise<void> {
    const [{ clock, stalls }, { signal }] = [this.#environment, this.#closed];
    const subject = `the schedule ${this.#name} of the queue ${this.#args['queue']}`;
    let isOutage = false;
    const options = {
      stall: stalls.track('schedule', subject),
      signal,
      // No caller could handle an error, and an operator can end each of them.
      retries: (reason: unknown) => {
        isOutage = isTransient(reason);
        return true;
      },
      delayMs: (failures: number) => (isOutage ? backoffMs(failures, 1) : SLOW_RETRY_MS),
    };
    for (;;) {
      const tick = await this.#waitForTick(this.#doneUntilMs);
      if (signal.aborted) return;
      await retry(clock, options, () => this.#publish(this.#ticks.latest(tick, clock.wall())));
    }
  }

  /** Returns the first tick after `doneMs`, once it is due or the schedule is closed. */
  async #waitForTick(doneMs: number): Promise<number> {
    const [{ clock }, { signal }] = [this.#environment, this.#closed];
    let tick = this.#ticks.next(doneMs);
    for (let now = clock.wall(); now < tick && !signal.aborted; now = clock.wall()) {
      // A clock that was wrong and has been set back must not suspend the schedule.
      if (now < doneMs) tick = this.#ticks.next(now);
      await sleep(clock, Math.min(tick - now, SLEEP_MS_MAX), signal);
    }
    return tick;
  }

  /** Every process uses the same key for a tick, and none publishes a tick once the next is due. */
  async #publish(tick: number): Promise<void> {
    const gapMs = this.#ticks.next(tick) - tick;
    const window = Math.min(
      gapMs + Math.min(gapMs * MARGIN_TICKS, MARGIN_MS_MAX),
      ONCE_WINDOW_MS_MAX,
    );
    const args = { ...this.#args, once: `schedule/${this.#name}/${tick}`, window };
    await this.#environment.client.request('queue.publish', args, { signal: this.#closed.signal });
    this.#doneUntilMs = tick;
  }
}
