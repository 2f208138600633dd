import { isTransient } from '../../common/error-policy.ts';
import { warn } from '../../common/warning.ts';
import { PendingLimits } from '../../requests/pending-limits.ts';
import { backoffMs, retry } from '../../time/retry.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import { KeyOrder } from './key-order.ts';
import { OutgoingJob } from './outgoing-job.ts';
import { Publishers } from './publishers.ts';
import { Schedule } from './schedule.ts';
import type { ScheduleDeclaration } from './schedule-declaration.ts';

/** Timers do not follow the wall clock, which can be set and also runs during a suspend. */
const SLEEP_MS_MAX = 10_000;
/** The interval between attempts after an error that only an operator can end, such as a full queue. */
const SLOW_RETRY_MS = 1000;
const NEVER = Number.POSITIVE_INFINITY;

type Entry = {
  readonly declaration: ScheduleDeclaration;
  /** The last tick that was published, or the time at which the schedule started. */
  doneUntilMs: number;
  /** The first tick after that. */
  tickMs: number;
  /** Set while a tick is being published. */
  publishing: { readonly stopped: AbortController; readonly ended: Promise<void> } | null;
};

/** Runs the schedules of one client on one timer, and publishes simultaneous ticks in batches. */
export class Scheduler {
  /** Ticks have publishers of their own, so that the application's backlog does not delay them. */
  readonly publishers: Publishers;
  readonly #environment: FeatureEnvironment;
  /** A schedule has at most one pending job, so ticks need no limit. */
  readonly #limits = new PendingLimits({ pendingMax: NEVER, pendingBytesMax: NEVER });
  /** By queue and name. */
  readonly #entries = new Map<string, Entry>();
  #timer: { readonly dueAtMs: number; readonly cancel: () => void } | null = null;

  constructor(environment: FeatureEnvironment, timeoutMs: number) {
    const { client, clock } = environment;
    this.#environment = environment;
    const request = client.request.bind(client);
    this.publishers = new Publishers({ clock, request, timeoutMs, keyOrder: new KeyOrder() });
  }

  /** Starts a schedule, and ends an earlier one that has the same queue and name. */
  add(declaration: ScheduleDeclaration): Schedule {
    const id = `${declaration.queue}\0${declaration.name}`;
    const earlier = this.#entries.get(id);
    earlier?.publishing?.stopped.abort();
    // A tick that is due but not yet published must survive a repeated declaration.
    const continues = earlier?.declaration.hasSameTicks(declaration) === true;
    const doneUntilMs = continues ? earlier.doneUntilMs : this.#environment.clock.wall();
    const tickMs = declaration.findNextTick(doneUntilMs);
    const entry: Entry = { declaration, doneUntilMs, tickMs, publishing: null };
    this.#entries.set(id, entry);
    this.#wakeAt(tickMs);
    return new Schedule(async () => {
      if (this.#entries.get(id) === entry) this.#entries.delete(id);
      entry.publishing?.stopped.abort();
      await entry.publishing?.ended;
    });
  }

  /** Starts to publish the ticks that are due, and sets the timer for the next one. */
  publishDueTicks(): void {
    this.#timer?.cancel();
    this.#timer = null;
    const nowMs = this.#environment.clock.wall();
    let nextMs = NEVER;
    for (const entry of this.#entries.values()) {
      if (entry.publishing !== null) continue;
      if (nowMs < entry.doneUntilMs) {
        // A clock that was wrong and has been set back must not suspend the schedule.
        entry.doneUntilMs = nowMs;
        entry.tickMs = entry.declaration.findNextTick(nowMs);
      }
      if (entry.tickMs <= nowMs) this.#startPublishing(entry);
      else nextMs = Math.min(nextMs, entry.tickMs);
    }
    if (nextMs < NEVER) this.#wakeAt(nextMs);
  }

  close(): void {
    this.#timer?.cancel();
    for (const { publishing } of this.#entries.values()) publishing?.stopped.abort();
    this.#entries.clear();
    this.publishers.close();
  }

  #wakeAt(tickMs: number): void {
    const { clock } = this.#environment;
    if (this.#timer !== null && this.#timer.dueAtMs <= tickMs) return;
    this.#timer?.cancel();
    const delayMs = Math.min(Math.max(0, tickMs - clock.wall()), SLEEP_MS_MAX);
    this.#timer = { dueAtMs: tickMs, cancel: clock.after(delayMs, () => this.publishDueTicks()) };
  }

  #startPublishing(entry: Entry): void {
    const { clock, stalls } = this.#environment;
    const stopped = new AbortController();
    const { signal } = stopped;
    let isOutage = false;
    const options = {
      stall: stalls.track('schedule', entry.declaration.subject),
      signal,
      // No caller could handle an error, and an operator can end each of them.
      retries: (reason: unknown) => {
        isOutage = isTransient(reason);
        return true;
      },
      delayMs: (failures: number) => (isOutage ? backoffMs(failures, 1) : SLOW_RETRY_MS),
    };
    const ended = retry(clock, options, () => this.#publish(entry, signal)).then(
      () => {
        entry.publishing = null;
        if (!signal.aborted) this.#wakeAt(entry.tickMs);
      },
      (reason: unknown) => {
        if (!signal.aborted) warn(reason);
      },
    );
    entry.publishing = { stopped, ended };
  }

  /** Publishes only the latest tick, because the key of an earlier one may have expired. */
  async #publish(entry: Entry, signal: AbortSignal): Promise<void> {
    const [{ clock }, { declaration }] = [this.#environment, entry];
    const tickMs = declaration.findLatestTick(entry.tickMs, clock.wall());
    const nextMs = declaration.findNextTick(tickMs);
    const args = declaration.toJobArguments(tickMs, nextMs);
    const job = new OutgoingJob(declaration.value, args, { signal }, this.#limits, clock);
    await this.publishers.add(declaration.queue, job);
    entry.doneUntilMs = tickMs;
    entry.tickMs = nextMs;
  }
}
