import { abortable, onAbort } from '../../common/abort.ts';
import { hasCode } from '../../common/error-policy.ts';
import type { RangeResult } from '../../common/operations.ts';
import { invalidValue } from '../../common/request.ts';
import { retry } from '../../time/retry.ts';
import { DEFAULT_TTL_MS, runWait, type WaitOptions } from '../leases/wait-options.ts';
import type { Contender } from './contender.ts';
import type { Contenders } from './contenders.ts';
import type { Lock } from './lock.ts';

/**
 * A fair queue for locks and elections. Each waiter creates a key, and the oldest key holds the
 * lock. A waiter parks a request on a node, so that a release wakes only the next one (lock-entry.ts).
 */
export class WaitQueue {
  readonly prefix: string;
  readonly #contenders: Contenders;
  /** The first segment of the keys, and the operation name in errors: `locks` or `elections`. */
  readonly #kind: string;

  /** @throws {RaftmqError} If `name` cannot be part of a key. */
  constructor(contenders: Contenders, kind: string, name: string) {
    if (typeof name !== 'string' || name === '' || !name.isWellFormed())
      throw invalidValue(kind, 'the name must be a non-empty, well-formed string', name);
    this.#contenders = contenders;
    this.#kind = kind;
    // Slashes are escaped, so the prefix of one name never matches the keys of another.
    this.prefix = `${kind}/${encodeURIComponent(name)}/`;
  }

  /** Joins the queue with a key that holds `value`, and waits until that key is the oldest. */
  async acquire(value: unknown, options: WaitOptions): Promise<Lock> {
    const join = (signal: AbortSignal) => this.join(value, options.ttlMs, signal).acquired;
    return (await this.wait(options, join)) as Lock;
  }

  /** Acquires the lock if the queue is empty. It retries in an outage only if it has `timeoutMs`. */
  async tryAcquire(options: WaitOptions): Promise<Lock | null> {
    const lock = await this.wait(options, (signal) => this.#tryJoin(options, signal));
    this.#contenders.recordAttempt(this.prefix, lock === null);
    return lock;
  }

  /** Runs `action` with a signal that aborts when the call times out or is aborted. */
  wait<T>(options: WaitOptions, action: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const describeTimeout = (): string =>
      `the wait timed out after ${options.timeoutMs} ms; try again, or raise the timeout`;
    const spec = { op: this.#kind, describeTimeout, isLock: true };
    return runWait(this.#contenders.context, spec, options, action);
  }

  async #tryJoin({ ttlMs, timeoutMs }: WaitOptions, signal: AbortSignal): Promise<Lock | null> {
    const { client, clock } = this.#contenders.context;
    const retries = timeoutMs != null;
    const readHead = () => client.request('range', { prefix: this.prefix, limit: 1 }, { signal });
    const isTaken = async (): Promise<boolean> => {
      const head = retries ? retry(clock, { stall: null, signal }, readHead) : readHead();
      return ((await abortable(head, signal)) as RangeResult).entries.length > 0;
    };
    // If the lock is taken, a read spares the cluster a write for each poll, or four without `lock.join`.
    const readsFirst =
      this.#contenders.wasTaken(this.prefix) || !client.canJoinAtOnce?.(ttlMs ?? DEFAULT_TTL_MS);
    if (readsFirst && (await isTaken())) return null;
    try {
      return await this.join(null, ttlMs, signal, { waits: false, retries }).acquired;
    } catch (reason) {
      // A cluster that has no room for a key or a lease can still report that the lock is taken.
      const hasNoRoom = hasCode(reason, 'NO_SPACE') || hasCode(reason, 'BUSY');
      if (hasNoRoom && (await isTaken())) return null;
      throw reason;
    }
  }

  /** Starts a contender, which `signal` releases. The signal must not abort after it has acquired. */
  join(
    value: unknown,
    ttlMs: number | undefined,
    signal: AbortSignal,
    { waits, retries } = { waits: true, retries: true },
  ): Contender {
    signal.throwIfAborted();
    const spec = {
      op: this.#kind,
      prefix: this.prefix,
      value,
      ttlMs: ttlMs ?? DEFAULT_TTL_MS,
      waits,
    };
    const contender = this.#contenders.start(spec, retries);
    onAbort(signal, () => contender.stop(signal.reason));
    return contender;
  }
}
