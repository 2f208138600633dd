import { setTimeout as pause } from 'node:timers/promises';
import { TIMEOUT_MS_DEFAULT } from '../protocol/client/request.ts';
import type { Deadline } from './deadline.ts';
import { RaftmqError } from './error.ts';
import type * as Op from './operations.ts';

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
/** The error codes with which a request fails when the cluster cannot serve it. */
const OUTAGE_CODES: ReadonlySet<string> = new Set(['UNREACHABLE', 'NO_LEADER', 'TIMEOUT']);

/** Gives an update its turn. `outage` is the error of the preceding update, if an outage caused it. */
type Waiter = (outage: RaftmqError | null) => void;

/**
 * Runs the read-modify-write loops of a client. Of several concurrent attempts on one key only one
 * succeeds, so the updates of a key take turns, and back off after a conflict with another client.
 */
export class Updater {
  /** The waiting updates of each key that has a running one, in order of arrival. */
  readonly #queues = new Map<string, Set<Waiter>>();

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
      const timer = setTimeout(endTurn, SLOW_CHANGE_MS);
      return deadline.race(Promise.resolve(next)).finally(() => clearTimeout(timer));
    };
    try {
      // Without this, each queued update would wait for the default timeout in turn.
      if (earlierOutage && !deadline.hasTimeout && deadline.elapsedMs >= TIMEOUT_MS_DEFAULT)
        throw new RaftmqError('update', { ...earlierOutage.reply, outcome: 'rejected' });
      return await retryUntilSwapped(runChange, requests, deadline);
    } catch (reason) {
      const isOutage = reason instanceof RaftmqError && OUTAGE_CODES.has(reason.code);
      if (isOutage && !deadline.hasTimeout) endTurn(reason);
      throw reason;
    } finally {
      endTurn();
    }
  }

  async #waitForTurn(key: string, deadline: Deadline): Promise<RaftmqError | null> {
    const queue = this.#queues.get(key) as Set<Waiter>;
    let waiter: Waiter = () => {};
    const turn = new Promise<RaftmqError | null>((resolve) => {
      waiter = resolve;
    });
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
    if (next === undefined) this.#queues.delete(key);
    else {
      queue?.delete(next);
      next(outage);
    }
  }
}

async function retryUntilSwapped<Value>(
  change: ChangeFunction<Value>,
  requests: UpdateRequests<Value>,
  deadline: Deadline,
): Promise<Value | undefined> {
  for (let conflicts = 1; ; conflicts += 1) {
    const startedAtMs = performance.now();
    const current = await requests.get();
    const next = await change(current.value);
    if (next === undefined) return current.value;
    if (await requests.swap(current, next)) return next;
    // Contenders spread out until their attempts no longer overlap.
    const attemptMs = performance.now() - startedAtMs;
    const windowMs = Math.min(attemptMs * 2 ** conflicts, CONFLICT_BACKOFF_MS_MAX);
    await deadline.race(pause(Math.random() * windowMs));
  }
}
