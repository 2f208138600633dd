import { Deadline } from '../../calls/deadline.ts';
import { abortable, onAbort } from '../../common/abort.ts';
import { RaftmqError } from '../../common/error.ts';
import { hasCode, isTransient } from '../../common/error-policy.ts';
import { type Arguments, clientError, type RequestOptions } from '../../common/request.ts';
import { RELEASE_WAIT_MS_MAX, sleep, waitAtMost } from '../../time/clock.ts';
import { retry } from '../../time/retry.ts';
import type { Stall } from '../../time/stalls.ts';
import type { FeatureEnvironment, JoinResult } from '../leases/environment.ts';
import {
  KeepAliveLease,
  type LeaseClient,
  LOST_LEASES_MAX,
  ttlTooShort,
} from '../leases/keep-alive-lease.ts';
import { Lock, type LockState } from './lock.ts';
import { LockEntry, type WaiterPosition } from './lock-entry.ts';

export type ContenderState = 'waiting' | LockState;

export type ContenderSpec = {
  readonly prefix: string;
  readonly value: unknown;
  readonly ttlMs: number;
  /** Whether to wait behind an older key. If false, the contender gives up instead. */
  readonly waits: boolean;
  /** The operation name in errors. */
  readonly op: string;
  /** Whether to try again after an error. `hasJoined` is true once a lease was granted. */
  readonly retries: (reason: unknown, hasJoined: boolean) => boolean;
  /** Runs a join once few enough other joins of this queue are in flight. */
  readonly limitJoin: <T>(join: () => Promise<T>) => Promise<T>;
};

/** An entry that was the oldest in its queue at revision `at`. */
type Holding = { readonly entry: LockEntry; readonly at: number };

/**
 * The longest delay of the report of a failed wait. The report waits for the deletion of the key, so
 * that the caller finds no trace of it, but an outage must not delay the caller.
 */
const CANCEL_WAIT_MS = 200;
/** The delay before a holder starts to watch its key, so that a brief hold needs no subscription. */
const MONITOR_DELAY_MS = 20;
const TAKEN = new Error('the lock is taken');

/**
 * The life cycle of one call to `lock`, `tryLock` or `campaign`.
 *
 *     ┌─► waiting ──► holding ──► lost
 *     └────┘  │          │
 *     rejoin  └──────────┴──────► released
 *
 * Both `lost` and `released` are final, and both remove the key from the queue. If the key or its
 * lease ends, a waiter rejoins and the holder is `lost`. A permanent error releases a waiter.
 */
export class Contender {
  /** Resolves with the lock, or with null if the contender does not wait and the lock is taken. */
  readonly acquired: Promise<Lock | null>;
  /** Resolves once the contender has reached a final state and removed its keys. */
  readonly finished: Promise<unknown>;
  readonly #context: FeatureEnvironment;
  readonly #spec: ContenderSpec;
  /** Aborts on the transition to a final state. */
  readonly #ended = new AbortController();
  readonly #removals = new Set<Promise<void>>();
  /** Resolves when all calls of `setValue` so far have ended. */
  #valueChanges = Promise.resolve();
  #state: ContenderState = 'waiting';
  #entry: LockEntry | null = null;
  #hasJoined = false;
  /** The number of consecutive attempts whose lease ran out although no request failed. */
  #lostLeases = 0;

  constructor(context: FeatureEnvironment, spec: ContenderSpec) {
    this.#context = context;
    this.#spec = spec;
    const waiting = this.#wait();
    this.finished = waiting
      .then(
        (holding) => (holding === null ? this.#whenEnded() : this.#monitor(holding)),
        (reason: unknown) => this.stop(reason),
      )
      .then(() => Promise.all(this.#removals));
    this.acquired = this.#report(waiting);
  }

  get op(): string {
    return this.#spec.op;
  }

  get state(): ContenderState {
    // Reading the signal checks the clock, which ends a hold that expired during a pause.
    void this.#entry?.lease.signal;
    return this.#state;
  }

  /** Moves to `released`. A pending wait rejects with `reason`, and a lock's signal aborts with it. */
  stop(reason: unknown): void {
    if (this.state === 'waiting' || this.#state === 'holding') this.#end('released', reason);
  }

  /** Moves to `released`, and waits a bounded time for the key to be deleted. */
  release(
    reason: unknown = clientError(this.#spec.op, 'CLOSED', 'the lock was released'),
  ): Promise<void> {
    this.stop(reason);
    const waitMs = Math.min(RELEASE_WAIT_MS_MAX, this.#spec.ttlMs);
    return waitAtMost(this.#context.clock, waitMs, this.finished);
  }

  /**
   * Replaces the value of the held key. Concurrent calls take effect in order, and the wait for an
   * earlier one counts against `options`.
   * @returns False if the contender is not holding.
   */
  setValue(value: unknown, options: RequestOptions): Promise<boolean> {
    const deadline = new Deadline(this.#context.clock, 'proclaim', options);
    const change = deadline.race(this.#valueChanges).then(async () => {
      if (this.state !== 'holding') return false;
      try {
        await this.#entry?.setValue(value, deadline);
        return true;
      } catch (reason) {
        if (hasCode(reason, 'LEASE_EXPIRED')) this.#lose(reason);
        else throw reason;
        return false;
      }
    });
    this.#valueChanges = Promise.allSettled([this.#valueChanges, change]).then(() => {});
    return change;
  }

  async #report(waiting: Promise<Holding | null>): Promise<Lock | null> {
    try {
      const holding = await abortable(waiting, this.#ended.signal);
      if (holding !== null) {
        if (this.#state === 'released') throw this.#ended.signal.reason;
        return new Lock(holding.entry, this);
      }
    } catch (reason) {
      await waitAtMost(this.#context.clock, CANCEL_WAIT_MS, this.finished);
      throw reason;
    }
    await this.release();
    return null;
  }

  /** Runs the `waiting` state. Returns null if the contender does not wait and the lock is taken. */
  async #wait(): Promise<Holding | null> {
    const { clock, stalls } = this.#context;
    const { signal } = this.#ended;
    const tracked = stalls.track('wait', `the wait for ${this.#spec.prefix}`);
    let cause: unknown;
    const retries = (error: unknown): boolean => {
      signal.throwIfAborted();
      cause = this.#recover(error);
      return true;
    };
    const stall = { onProgress: tracked.onProgress, onFailure: () => tracked.onFailure(cause) };
    return await retry(clock, { stall, signal, retries }, async (onProgress) => {
      if (this.#entry?.lease.signal.aborted) await this.#resume(this.#entry);
      let position = await (this.#entry?.findPosition() ??
        this.#spec.limitJoin(() => this.#join(tracked)));
      while (position !== null) {
        const entry = this.#liveEntry();
        if (position.ahead.length === 0) {
          this.#state = 'holding';
          return { entry, at: position.at };
        }
        if (!this.#spec.waits) break;
        onProgress();
        this.#lostLeases = 0;
        position = (await entry.advance(position)) ?? (await this.#liveEntry().findPosition());
      }
      return null;
    });
  }

  /**
   * Adds a key with a new lease to the end of the queue, or returns null if the contender gives up
   * without one. A grant is never canceled, because only its reply identifies the lease to revoke.
   */
  async #join(stall: Stall): Promise<WaiterPosition | null> {
    const { client, clock } = this.#context;
    const { value, ttlMs } = this.#spec;
    this.#ended.signal.throwIfAborted();
    if (client.canJoinAtOnce?.(ttlMs)) {
      const joined = await this.#joinAtOnce(stall);
      if (joined === null) return null;
      return this.#enter(joined.lease).onJoined(joined.result);
    }
    const entry = this.#enter(await KeepAliveLease.open(client, ttlMs, {}, clock));
    await entry.create(value);
    return await entry.findPosition();
  }

  /**
   * Gets a lease, a key and the keys ahead of it with one `lock.join`.
   * @returns Null if the contender does not wait and the lock is taken.
   */
  async #joinAtOnce(stall: Stall): Promise<{ lease: KeepAliveLease; result: JoinResult } | null> {
    const { client, clock } = this.#context;
    const { prefix, value, ttlMs, waits, retries } = this.#spec;
    // This handles each timeout of the request, which is resent until its outcome is known.
    const onOverdue = (error: RaftmqError): void =>
      retries(error, true) ? stall.onFailure(error) : this.stop(error);
    let result: JoinResult | undefined;
    const requests: LeaseClient = {
      renewals: client.renewals,
      async grantLease(ttl) {
        const args = { prefix, value, ttl, ifFree: !waits };
        result = (await client.request('lock.join', args, { onOverdue })) as JoinResult;
        if (result.lease === undefined) throw TAKEN;
        return { ...result, lease: result.lease, ttl };
      },
      renewLease: (lease, options) => client.renewLease(lease, options),
      revokeLease: (lease, options) => client.revokeLease(lease, options),
    };
    try {
      const lease = await KeepAliveLease.open(requests, ttlMs, {}, clock);
      return { lease, result: result as JoinResult };
    } catch (reason) {
      if (reason === TAKEN) return null;
      // The lease has a key, but could not be kept alive.
      if (result?.lease !== undefined) this.#remove(result.lease);
      throw reason;
    }
  }

  #enter(lease: KeepAliveLease): LockEntry {
    this.#entry = new LockEntry(this.#context, this.#spec.prefix, lease);
    this.#hasJoined = true;
    if (this.#state !== 'waiting') this.#discardEntry(this.#ended.signal.reason);
    return this.#liveEntry();
  }

  /**
   * Keeps the place of a waiter whose renewal was late, if the cluster still has its lease. Only
   * a renewal that had no effect is tried again, or a waiter that gets no replies would block the queue.
   */
  async #resume(entry: LockEntry): Promise<void> {
    try {
      entry.lease = await entry.lease.resume(this.#ended.signal);
    } catch (reason) {
      if (isTransient(reason) && (reason as RaftmqError).outcome === 'rejected') throw reason;
      this.#discardEntry(reason);
    }
    if (this.#state !== 'waiting') entry.lease.abandon(this.#ended.signal.reason);
  }

  /** Returns the current entry. Throws if the contender has ended or the lease may have expired. */
  #liveEntry(): LockEntry {
    this.#ended.signal.throwIfAborted();
    const entry = this.#entry as LockEntry;
    entry.lease.signal.throwIfAborted();
    return entry;
  }

  /**
   * Prepares the next attempt of a waiter after an error, or throws if there is to be none.
   * @returns The cause of the error, which is the end of the lease if that has aborted a request.
   */
  #recover(error: unknown): unknown {
    const leaseSignal = this.#entry?.lease.signal;
    const reason: unknown = leaseSignal?.aborted ? leaseSignal.reason : error;
    if (!this.#spec.retries(reason, this.#hasJoined)) throw reason;
    this.#lostLeases =
      hasCode(reason, 'LEASE_EXPIRED') && !isTransient(error) ? this.#lostLeases + 1 : 0;
    if (this.#lostLeases === LOST_LEASES_MAX) throw ttlTooShort(this.#spec.op, this.#spec.ttlMs);
    // A waiter keeps its place unless its key is gone or was not created with certainty. If its lease
    // runs out twice in a row, it is too slow to take its turn, and lets the others pass.
    const mustRejoin = leaseSignal?.aborted
      ? this.#lostLeases > 1
      : hasCode(error, 'LEASE_EXPIRED');
    if (mustRejoin || this.#entry?.fence === 0) this.#discardEntry(reason);
    return isTransient(error) ? error : reason;
  }

  /** Runs the `holding` state, until the lock is lost or released. */
  async #monitor({ entry, at }: Holding): Promise<void> {
    const { clock } = this.#context;
    const { signal } = entry.lease;
    if (signal.aborted) return this.#lose(signal.reason);
    onAbort(signal, () => this.#lose(signal.reason));
    await sleep(clock, MONITOR_DELAY_MS, signal);
    let since = at;
    while (!signal.aborted) {
      try {
        await entry.monitor(since);
      } catch (reason) {
        if (!isTransient(reason)) return this.#lose(reason);
      }
      // The watch has ended, for example because its changes were compacted. If the read keeps
      // failing, the lease runs out, which the lock's signal reports.
      try {
        since = await retry(clock, { stall: null, signal }, () => entry.verify());
      } catch (reason) {
        this.#lose(reason);
      }
    }
  }

  #whenEnded(): Promise<void> {
    const { signal } = this.#ended;
    return new Promise((resolve) => (signal.aborted ? resolve() : onAbort(signal, resolve)));
  }

  #lose(reason: unknown): void {
    if (this.#state === 'holding') this.#end('lost', reason);
  }

  #end(state: 'lost' | 'released', reason: unknown): void {
    this.#state = state;
    this.#ended.abort(reason);
    this.#discardEntry(reason);
  }

  /** Aborts the signal of the current entry, and then removes the entry in the background. */
  #discardEntry(reason: unknown): void {
    const entry = this.#entry;
    if (entry === null) return;
    this.#entry = null;
    entry.lease.abandon(reason);
    this.#remove(entry.lease.id);
  }

  #remove(lease: number): void {
    const removal = removeEntry(this.#context, this.#spec.prefix, lease).finally(() =>
      this.#removals.delete(removal),
    );
    this.#removals.add(removal);
  }
}

/**
 * Deletes an entry's key and revokes its lease. Both are needed: an overwritten key may have no lease,
 * and only a revocation stops a `create` that is still in flight. This keeps trying throughout an
 * outage, because the lease may outlast it, and gives up when the client is closed.
 */
async function removeEntry(
  { client, clock, stalls }: FeatureEnvironment,
  prefix: string,
  lease: number,
): Promise<void> {
  const key = `${prefix}${lease}`;
  const stall = stalls.track('release', `the removal of the key ${key}`);
  const succeeds = async (op: string, args: Arguments): Promise<boolean> => {
    try {
      await retry(clock, { stall }, () => client.request(op, args));
      return true;
    } catch (reason) {
      // After a permanent error the lease still expires, because it is no longer renewed.
      if (reason instanceof RaftmqError) return false;
      throw reason;
    }
  };
  // The revocation of a lease that has ended has no effect.
  if (!(await succeeds('lease.revoke', { lease, deleteKey: key })))
    await succeeds('delete', { key });
}
