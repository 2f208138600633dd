import type { Millis, NodeId } from '../../raft/types.ts';
import type { Clock } from '../../server/context.ts';
import type { EventQueue } from '../event-queue.ts';
import { derivePrng, type Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';

/** Milliseconds since the epoch when every run begins. */
const EPOCH_MS = 1_700_000_000_000;
/** Work in the thread that takes longer holds the process up, so that it may owe somebody an answer. */
const BLOCKED_MS_MIN = 50;

/** The clock and the event loop of a process. What a former life of it had under way never happens in a later one. */
export class SimHost {
  readonly id: NodeId;
  readonly #eventQueue: EventQueue;
  readonly #prng: Prng;
  readonly #loopMs: Millis;
  readonly #offset: Millis;
  readonly #rate: number;
  #jumped: Millis = 0;
  readonly #jumps: { readonly at: Millis; readonly ms: Millis }[] = [];
  /** Counts the processes that ran here. */
  generation = 0;
  isAlive = false;
  /** The process does nothing before this moment of the world: it is stopped, or busy. */
  #freeAt: Millis = 0;
  /** Work in the thread itself takes until then; its clock shows that already. */
  #busyUntil: Millis = 0;
  startedAt: Millis = 0;
  #unavailableUntil: Millis = 0;
  #outages = 0;
  #waiting: (() => void)[] = [];
  /** Counts appointments to go on with it; only the last one counts. */
  #drainId = 0;

  constructor({ eventQueue, plan: { seed, loopMs, drift } }: Simulation, id: NodeId) {
    const prng = derivePrng(seed, 'host', id);
    this.id = id;
    this.#eventQueue = eventQueue;
    this.#prng = prng;
    this.#loopMs = loopMs;
    this.#offset = prng.between(0, 100_000);
    this.#rate = prng.between(1 - drift, 1 + drift);
  }

  /** Until when a process last could not run, or be reached, as far as is known. */
  get unavailableUntil(): Millis {
    return this.#outages > 0 ? Number.POSITIVE_INFINITY : this.#unavailableUntil;
  }

  /** Something comes between the process and its clients. @returns what says that it is over. */
  startOutage(): () => void {
    this.#outages += 1;
    return () => {
      this.#outages -= 1;
      this.#unavailableUntil = Math.max(this.#unavailableUntil, this.#eventQueue.now);
    };
  }

  start(): void {
    this.generation += 1;
    this.isAlive = true;
    this.#freeAt = 0;
    this.#busyUntil = 0;
    this.startedAt = this.#eventQueue.now;
  }

  stop(): void {
    this.#waiting = [];
    this.#drainId += 1;
    this.generation += 1;
    this.isAlive = false;
  }

  /** The monotonic clock of this host, which runs at a rate of its own. */
  now(): Millis {
    return (
      this.#offset + this.#jumped + Math.max(this.#eventQueue.now, this.#busyUntil) * this.#rate
    );
  }

  /** How far its clock is ahead of the world: what the running task still takes, of what it did. */
  get aheadMs(): Millis {
    return Math.max(0, this.#busyUntil - this.#eventQueue.now);
  }

  spend(ms: Millis): void {
    this.#busyUntil = Math.max(this.#busyUntil, this.#eventQueue.now) + ms;
    this.#freeAt = Math.max(this.#freeAt, this.#busyUntil);
    if (ms > BLOCKED_MS_MIN) this.#unavailableUntil = this.#freeAt;
  }

  /** Until now nobody could reach the process. */
  markReachable(): void {
    this.#unavailableUntil = this.#eventQueue.now;
  }

  pause(ms: Millis): void {
    this.#freeAt = Math.max(this.#freeAt, this.#eventQueue.now + ms);
    this.#unavailableUntil = this.#freeAt;
  }

  /** What has waited happens in order, now or when the task is over that the process works on. */
  resume(): void {
    this.#freeAt = Math.min(this.#freeAt, Math.max(this.#eventQueue.now, this.#busyUntil));
    this.#unavailableUntil = Math.min(
      this.#unavailableUntil,
      Math.max(this.#freeAt, this.#eventQueue.now),
    );
    if (this.#waiting.length > 0) this.#scheduleDrain();
  }

  jump(ms: Millis): void {
    this.#jumped += ms;
    this.#jumps.push({ at: this.#eventQueue.now, ms });
  }

  jumpedSince(time: Millis): Millis {
    return this.#jumps.reduce((sum, { at, ms }) => (at >= time ? sum + ms : sum), 0);
  }

  /** Runs `task` in this process as soon as it can, and in order, unless it has ended by then. */
  run(task: () => void): void {
    if (!this.isAlive) return;
    if (this.#waiting.length === 0 && this.#freeAt <= this.#eventQueue.now) return task();
    this.#waiting.push(task);
    if (this.#waiting.length === 1) this.#scheduleDrain();
  }

  /** What waits happens one after another, from when the process is free. */
  #scheduleDrain(): void {
    this.#drainId += 1;
    const drainId = this.#drainId;
    this.#eventQueue.after(this.#freeAt - this.#eventQueue.now, () => {
      if (drainId !== this.#drainId) return;
      if (this.#freeAt <= this.#eventQueue.now) this.#waiting.shift()?.();
      if (this.#waiting.length > 0 && drainId === this.#drainId) this.#scheduleDrain();
    });
  }

  /** Runs `task` in this process after `ms` of the world, counted from now. @returns what calls it off. */
  after(ms: Millis, task: () => void): () => void {
    const generation = this.generation;
    let isCancelled = false;
    this.#eventQueue.after(ms, () => {
      if (isCancelled || this.generation !== generation) {
        this.#eventQueue.markCancelled();
        return;
      }
      this.run(() => {
        if (!isCancelled) task();
      });
    });
    return () => {
      isCancelled = true;
    };
  }

  /** As the process sees it. Timers of Node count whole milliseconds, and are often late. */
  readonly clock: Clock = {
    now: () => this.now(),
    wall: () => EPOCH_MS + Math.round(this.#eventQueue.now + this.#jumped),
    defer: (task) => {
      this.after(this.aheadMs + this.#prng.between(0, this.#loopMs), task);
    },
    // nothing else happens in this process before it
    next: (task) => {
      this.after(this.aheadMs, task);
    },
    after: (ms, task) => {
      const late = this.aheadMs + this.#prng.between(0, this.#loopMs);
      return this.after(Math.max(1, Math.trunc(ms)) / this.#rate + late, task);
    },
  };
}
