import { TIMEOUT_MS_DEFAULT } from '../../protocol/client/request.ts';
import { RaftmqError } from '../common/error.ts';
import { policyOf } from '../common/error-policy.ts';
import type * as Op from '../common/operations.ts';
import type { Arguments, RequestOptions, Result } from '../common/request.ts';
import { tryPack } from './cas-by-value.ts';
import type { Deadline } from './deadline.ts';

export type ChangeFunction<Value> = (
  value: Value | undefined,
) => Value | undefined | Promise<Value | undefined>;

/** The requests that one update makes, bound to its key. */
export type UpdateRequests<Value> = {
  get(): Promise<Op.GetResult<Value> | Op.MissingKeyResult>;
  /** Writes `value` if the key is still as in `current`, and returns whether it did. */
  swap(current: Op.GetResult<Value> | Op.MissingKeyResult, value: Value): Promise<boolean>;
};

/** A `change` that runs for longer than this stops holding up the other updates of its key. */
const SLOW_CHANGE_MS = 1000;
const CONFLICT_BACKOFF_MS_MAX = 1000;

/** Gives an update its turn. `outage` is the error of the preceding update, if an outage caused it. */
type Waiter = (outage: RaftmqError | null) => void;

/**
 * Runs the read-modify-write loops of a client. Of several concurrent attempts on one key only one
 * succeeds, so the updates of a key take turns, and back off after a conflict with another client.
 */
export class Updater {
  /** The waiting updates of each key that has a running one, in order of arrival. */
  readonly #queues = new Map<string, Set<Waiter>>();
  readonly #random: () => number;

  constructor(random: () => number) {
    this.#random = random;
  }

  async update<Value>(
    key: string,
    change: ChangeFunction<Value>,
    requests: UpdateRequests<Value>,
    deadline: Deadline,
  ): Promise<Value | undefined> {
    const earlierOutage = this.#queues.has(key) ? await this.#waitForTurn(key, deadline) : null;
    if (!this.#queues.has(key)) this.#queues.set(key, new Set());
    let hasTurn = true;
    const endTurn = (outage: RaftmqError | null = null): void => {
      if (hasTurn) this.#passTurn(key, outage);
      hasTurn = false;
    };
    // A slow `change` may be waiting for another update of the same key.
    const runChange: ChangeFunction<Value> = (value) => {
      const next = change(value);
      if (typeof (next as Partial<Promise<unknown>> | null)?.then !== 'function') return next;
      const cancelTimer = deadline.clock.after(SLOW_CHANGE_MS, () => endTurn(), true);
      return deadline.race(Promise.resolve(next)).finally(cancelTimer);
    };
    try {
      // Without this, each queued update would wait for the default timeout in turn.
      if (earlierOutage && !deadline.hasTimeout && deadline.elapsedMs >= TIMEOUT_MS_DEFAULT)
        throw new RaftmqError('update', { ...earlierOutage.reply, outcome: 'rejected' });
      return await this.#swap(key, runChange, requests, deadline);
    } catch (reason) {
      const isOutage = reason instanceof RaftmqError && policyOf(reason.code).isOutage;
      if (isOutage && !deadline.hasTimeout) endTurn(reason);
      throw reason;
    } finally {
      endTurn();
    }
  }

  async #swap<Value>(
    key: string,
    change: ChangeFunction<Value>,
    requests: UpdateRequests<Value>,
    deadline: Deadline,
  ): Promise<Value | undefined> {
    const { clock } = deadline;
    let previous: { readonly input: Buffer; readonly next: Value } | undefined;
    for (let conflicts = 0; ;) {
      const startedAtMs = clock.now();
      const current = await requests.get();
      // `expire` gives a key a new revision but the same value. If that happens more often than
      // `change` takes, only an attempt that does not call `change` again can succeed.
      const input: Buffer | null = conflicts === 0 ? null : tryPack(current.value);
      const next: Value | undefined =
        input && previous?.input.equals(input) ? previous.next : await change(current.value);
      if (next === undefined) return current.value;
      if (await requests.swap(current, next)) return next;
      deadline.onConflict(key);
      conflicts += 1;
      previous = input ? { input, next } : undefined;
      // Contenders spread out until their attempts no longer overlap.
      const attemptMs = clock.now() - startedAtMs;
      const delayMs =
        this.#random() * Math.min(attemptMs * 2 ** conflicts, CONFLICT_BACKOFF_MS_MAX);
      const backoff = Promise.withResolvers<void>();
      await deadline.race(backoff.promise).finally(clock.after(delayMs, backoff.resolve, true));
    }
  }

  async #waitForTurn(key: string, deadline: Deadline): Promise<RaftmqError | null> {
    const queue = this.#queues.get(key) as Set<Waiter>;
    const { promise: turn, resolve: waiter } = Promise.withResolvers<RaftmqError | null>();
    queue.add(waiter);
    try {
      return await deadline.race(turn);
    } catch (reason) {
      // If the turn has come in the meantime, the next update must get it.
      if (!queue.delete(waiter)) this.#passTurn(key, null);
      throw reason;
    }
  }

  #passTurn(key: string, outage: RaftmqError | null): void {
    const queue = this.#queues.get(key);
    const [next] = queue ?? [];
    if (next === undefined) return void this.#queues.delete(key);
    queue?.delete(next);
    next(outage);
  }
}

/** @param fields The arguments for each write. Without a lease or a TTL, the key keeps its own. */
export function createUpdateRequests<Value>(
  request: (op: string, args: Arguments, options: RequestOptions) => Promise<Result>,
  key: string,
  fields: Arguments,
  deadline: Deadline,
): UpdateRequests<Value> {
  const { lease, ttl, ...wireFields } = fields;
  const send = (op: string, args: Arguments) =>
    request(op, { key, ...args, ...wireFields }, deadline.requestOptions());
  return {
    get: () => send('get', {}) as Promise<Op.GetResult<Value> | Op.MissingKeyResult>,
    async swap(current, value) {
      const expect = current.found ? { rev: current.rev } : { absent: true };
      const keepsLifetime = current.found && lease === undefined && ttl === undefined;
      const lifetime = keepsLifetime ? { lease: 'keep' } : { lease, ttl };
      return (await send('cas', { expect, value, ...lifetime }))['swapped'] === true;
    },
  };
}
