import { clientClosed } from '../../common/closure.ts';
import { hasCode, isTransient } from '../../common/error-policy.ts';
import { RELEASE_WAIT_MS_MAX, waitAtMost, waitForCleanup } from '../../time/clock.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import { Contender, type ContenderSpec } from './contender.ts';

/**
 * The number of calls that one client lets join a queue at once. Without `lock.join`, a waiter reads
 * the keys of all waiters that joined at the same time, so this bounds its work during a burst of calls.
 */
const JOINS_MAX = 64;
/** The number of locks that a client remembers as taken. */
const TAKEN_MAX = 1024;
const UNANSWERED_JOIN =
  'the client was closed before the cluster answered its request for a lock or an election, which may ' +
  'stay taken until its TTL has passed; run raftmq health';

/** Tracks the contenders of one client, so that closing the client removes them from their queues. */
export class Contenders {
  readonly context: FeatureEnvironment;
  readonly #awaitStart: boolean;
  readonly #unfinished = new Set<Contender>();
  /** The joins in flight and those that wait for a turn, by the prefix of their queue. */
  readonly #joins = new Map<string, { running: number; readonly waiting: Set<() => void> }>();
  readonly #taken = new Set<string>();
  #isClosed = false;

  /** @param awaitStart Whether a new waiter waits for a cluster that it cannot reach. */
  constructor(context: FeatureEnvironment, awaitStart = true) {
    this.context = context;
    this.#awaitStart = awaitStart;
  }

  /** True while any contender may have a key in the cluster. */
  get isBusy(): boolean {
    return this.#unfinished.size > 0;
  }

  /** @throws {RaftmqError} With code `CLOSED` if the client is closed. */
  checkOpen(op: string): void {
    if (this.#isClosed) throw clientClosed(op, this.context.closure);
  }

  /** @param retries Whether the contender sits through outages. */
  start(spec: Omit<ContenderSpec, 'limitJoin' | 'retries'>, retries: boolean): Contender {
    this.checkOpen(spec.op);
    const contender = new Contender(this.context, {
      ...spec,
      retries: (reason, hasJoined) => retries && this.#isRecoverable(reason, hasJoined),
      limitJoin: (join) => this.#limitJoin(spec.prefix, join),
    });
    this.#unfinished.add(contender);
    void contender.finished.finally(() => this.#unfinished.delete(contender));
    return contender;
  }

  /** Runs at most `JOINS_MAX` joins of a queue at once, and starts them in order. */
  async #limitJoin<T>(prefix: string, join: () => Promise<T>): Promise<T> {
    const joins = this.#joins.getOrInsert(prefix, { running: 0, waiting: new Set() });
    if (joins.running < JOINS_MAX) joins.running += 1;
    else await new Promise<void>((start) => joins.waiting.add(start));
    try {
      return await join();
    } finally {
      const [next] = joins.waiting;
      if (next) {
        joins.waiting.delete(next);
        next();
      } else if (--joins.running === 0) this.#joins.delete(prefix);
    }
  }

  /** Returns whether the last `tryLock` found this queue occupied. */
  wasTaken(prefix: string): boolean {
    return this.#taken.has(prefix);
  }

  recordAttempt(prefix: string, isTaken: boolean): void {
    const taken = this.#taken;
    taken.delete(prefix);
    if (isTaken) taken.add(prefix);
    if (taken.size > TAKEN_MAX) taken.delete(taken.values().next().value as string);
  }

  #isRecoverable(reason: unknown, hasJoined: boolean): boolean {
    if (hasCode(reason, 'UNREACHABLE')) return hasJoined || this.#awaitStart;
    return isTransient(reason) || hasCode(reason, 'LEASE_EXPIRED');
  }

  /** Releases all contenders, and waits a bounded time for their keys to be deleted. */
  async close(isJoining: () => boolean = () => false): Promise<void> {
    this.#isClosed = true;
    const stop = (contender: Contender): void =>
      contender.stop(clientClosed(contender.op, this.context.closure));
    // Waiters leave first, newest first, so that none of them moves to the head of its queue.
    const contenders = [...this.#unfinished].reverse();
    for (const contender of contenders) if (contender.state === 'waiting') stop(contender);
    for (const contender of contenders) stop(contender);
    const { clock, stalls } = this.context;
    const ends = contenders.map(({ finished }) => finished);
    await waitForCleanup(clock, ends);
    // A deletion completes without this client, but only the reply to a join names the key to delete.
    if (isJoining()) await waitAtMost(clock, RELEASE_WAIT_MS_MAX, Promise.allSettled(ends));
    if (isJoining()) stalls.warn(UNANSWERED_JOIN);
  }
}
