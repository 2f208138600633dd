import type { Millis, NodeId } from '../../raft/types.ts';
import type { Clock } from '../../server/common/clock.ts';
import type { SimContext } from '../context.ts';
import type { EventQueue } from '../event-queue.ts';
import { derivePrng, type Prng } from '../prng.ts';

/** The wall-clock time at which every run starts. */
export const EPOCH_MS = 1_700_000_000_000;
/**
 * Blocking the thread for longer than this counts as an outage, during which replies may be late.
 */
const BLOCKED_MS_MIN = 50;

/** A pending timer of a process. `at` is the simulated time at which it fires. */
type HostTimer = { at: Millis; readonly task: () => void; cancel: () => void };

/**
 * The clock and event loop of a simulated process. Tasks that one process scheduled never run in a
 * later process on the same host.
 */
export class SimHost {
  readonly id: NodeId;
  readonly #eventQueue: EventQueue;
  readonly #prng: Prng;
  readonly #loopMs: Millis;
  readonly #offset: Millis;
  readonly #rate: number;
  /** How far the wall clock is ahead of simulated time. It does not affect the monotonic clock. */
  wallErrorMs: Millis = 0;
  #totalJumpMs: Millis = 0;
  readonly #jumps: { readonly at: Millis; readonly ms: Millis }[] = [];
  readonly #timers = new Set<HostTimer>();
  /** Incremented whenever a process starts or stops. */
  generation = 0;
  isAlive = false;
  /** The process is paused or busy until this simulated time. */
  #freeAt: Millis = 0;
  /** The end of the blocking work in progress. The process's own clock already shows this time. */
  #busyUntil: Millis = 0;
  #frozenUntil: Millis = 0;
  startedAt: Millis = 0;
  #unavailableUntil: Millis = 0;
  #activeOutages = 0;
  #waiting: (() => void)[] = [];
  /** Identifies the latest scheduled drain of the waiting tasks. Earlier ones do nothing. */
  #drainId = 0;

  constructor({ eventQueue, plan: { seed, loopMs, drift } }: SimContext, id: NodeId) {
    const prng = derivePrng(seed, 'host', id);
    this.id = id;
    this.#eventQueue = eventQueue;
    this.#prng = prng;
    this.#loopMs = loopMs;
    this.#offset = prng.between(0, 100_000);
    this.#rate = prng.between(1 - drift, 1 + drift);
  }

  /** The end of the latest period in which the process could not run or be reached. */
  get unavailableUntil(): Millis {
    return this.#activeOutages > 0 ? Number.POSITIVE_INFINITY : this.#unavailableUntil;
  }

  /** Marks the process as unreachable for clients. Returns a function that ends the outage. */
  startOutage(): () => void {
    this.#activeOutages += 1;
    return () => {
      this.#activeOutages -= 1;
      this.#unavailableUntil = Math.max(this.#unavailableUntil, this.#eventQueue.now);
    };
  }

  start(): void {
    this.generation += 1;
    this.isAlive = true;
    this.#timers.clear();
    this.#freeAt = 0;
    this.#busyUntil = 0;
    this.#frozenUntil = 0;
    this.startedAt = this.#eventQueue.now;
  }

  stop(): void {
    this.#waiting = [];
    this.#timers.clear();
    this.#drainId += 1;
    this.generation += 1;
    this.isAlive = false;
  }

  /** Returns the monotonic clock of this host, which has its own offset and rate. */
  now(): Millis {
    return (
      this.#offset +
      this.#totalJumpMs +
      Math.max(this.#eventQueue.now, this.#busyUntil) * this.#rate
    );
  }

  /** How far the blocking work of the current task has put this clock ahead of simulated time. */
  get aheadMs(): Millis {
    return Math.max(0, this.#busyUntil - this.#eventQueue.now);
  }

  /** Blocks the thread of this process for `ms`. */
  spend(ms: Millis): void {
    this.#busyUntil = Math.max(this.#busyUntil, this.#eventQueue.now) + ms;
    this.#freeAt = Math.max(this.#freeAt, this.#busyUntil);
    if (ms > BLOCKED_MS_MIN) this.#unavailableUntil = this.#freeAt;
  }

  /** Records that the process has just become reachable. */
  markReachable(): void {
    this.#unavailableUntil = this.#eventQueue.now;
  }

  /** Freezes the whole process, as SIGSTOP does. */
  pause(ms: Millis): void {
    this.#frozenUntil = Math.max(this.#frozenUntil, this.#eventQueue.now + ms);
    this.block(ms);
  }

  get isFrozen(): boolean {
    return this.#eventQueue.now < this.#frozenUntil;
  }

  /** Pauses only the event loop, so that the process still answers pings. */
  block(ms: Millis): void {
    this.#freeAt = Math.max(this.#freeAt, this.#eventQueue.now + ms);
    this.#unavailableUntil = this.#freeAt;
  }

  /** Ends a pause. Waiting tasks run in order, as soon as the current task has finished. */
  resume(): void {
    this.#frozenUntil = 0;
    this.#freeAt = Math.min(this.#freeAt, Math.max(this.#eventQueue.now, this.#busyUntil));
    this.#unavailableUntil = Math.min(
      this.#unavailableUntil,
      Math.max(this.#freeAt, this.#eventQueue.now),
    );
    if (this.#waiting.length > 0) this.#scheduleDrain();
  }

  /** Moves the clocks of this host forward by `ms`. Its timers fire that much sooner. */
  jump(ms: Millis): void {
    this.#totalJumpMs += ms;
    this.wallErrorMs += ms;
    this.#jumps.push({ at: this.#eventQueue.now, ms });
    for (const timer of [...this.#timers].sort((a, b) => a.at - b.at)) {
      timer.cancel();
      timer.at -= ms / this.#rate;
      this.#scheduleTimer(timer, timer.at - this.#eventQueue.now);
    }
  }

  jumpedSince(time: Millis): Millis {
    return this.#jumps.reduce((sum, { at, ms }) => (at >= time ? sum + ms : sum), 0);
  }

  /**
   * Runs `task` as soon as the process is free, in order. The task is dropped if the process stops.
   */
  run(task: () => void): void {
    if (!this.isAlive) return;
    if (this.#waiting.length === 0 && this.#freeAt <= this.#eventQueue.now) return task();
    this.#waiting.push(task);
    if (this.#waiting.length === 1) this.#scheduleDrain();
  }

  /** Runs the waiting tasks, one per event, once the process is free. */
  #scheduleDrain(): void {
    this.#drainId += 1;
    const drainId = this.#drainId;
    this.#eventQueue.after(this.#freeAt - this.#eventQueue.now, () => {
      if (drainId !== this.#drainId) return;
      if (this.#freeAt <= this.#eventQueue.now) this.#waiting.shift()?.();
      if (this.#waiting.length > 0 && drainId === this.#drainId) this.#scheduleDrain();
    });
  }

  /**
   * Runs `task` in this process after `ms` of simulated time. Returns a function that cancels it.
   */
  after(ms: Millis, task: () => void): () => void {
    const generation = this.generation;
    let isCancelled = false;
    this.#eventQueue.after(ms, () => {
      if (isCancelled || this.generation !== generation) return this.#eventQueue.markCancelled();
      this.run(() => {
        if (!isCancelled) task();
      });
    });
    return () => {
      isCancelled = true;
    };
  }

  #startTimer(ms: Millis, task: () => void): () => void {
    const timer = { at: this.#eventQueue.now + ms, task, cancel: (): void => {} };
    this.#timers.add(timer);
    this.#scheduleTimer(timer, ms);
    return () => {
      this.#timers.delete(timer);
      timer.cancel();
    };
  }

  #scheduleTimer(timer: HostTimer, ms: Millis): void {
    timer.cancel = this.after(ms, () => {
      this.#timers.delete(timer);
      timer.task();
    });
  }

  /**
   * The clock that the process sees. Like Node.js timers, its timers use whole milliseconds and
   * often fire late.
   */
  readonly clock: Clock = {
    now: () => this.now(),
    wall: () => EPOCH_MS + Math.round(this.#eventQueue.now + this.wallErrorMs),
    defer: (task) => {
      this.after(this.aheadMs + this.#prng.between(0, this.#loopMs), task);
    },
    // A real process first reads the messages that are already waiting. The delay stands for that.
    next: (task) => {
      this.after(this.aheadMs + Math.max(0, this.#prng.between(-this.#loopMs, this.#loopMs)), task);
    },
    after: (ms, task) => {
      const late = this.aheadMs + this.#prng.between(0, this.#loopMs);
      return this.#startTimer(Math.max(1, Math.trunc(ms)) / this.#rate + late, task);
    },
  };
}
