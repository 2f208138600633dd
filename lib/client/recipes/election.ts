import type { KeyValue } from '../operations.ts';
import type { Lock } from './lock.ts';
import type { RecipeClient } from './recipe-client.ts';
import { type WaitOptions, WaitQueue } from './wait-queue.ts';

export type ElectionLeader<Value = unknown> = {
  readonly value: Value;
  /** A fencing token that increases with each new leader. */
  readonly fence: number;
};

/**
 * Elects one leader among application processes. When the leader resigns or its lease expires,
 * the next candidate takes over.
 */
export class Election<Value = unknown> {
  readonly #client: RecipeClient;
  readonly #queue: WaitQueue;
  #leadership: Lock | null = null;

  constructor(client: RecipeClient, name: string) {
    this.#client = client;
    this.#queue = new WaitQueue(client, 'elections', name);
  }

  /**
   * Waits until this candidate is the leader, and publishes `value` to observers. The `signal` of
   * the result aborts as soon as leadership may have been lost.
   */
  async campaign(value: Value, options: WaitOptions = {}): Promise<Lock> {
    this.#leadership = await this.#queue.acquire(value, options);
    return this.#leadership;
  }

  /** Gives up leadership. Does nothing if this candidate is not the leader. */
  async resign(): Promise<void> {
    await this.#leadership?.release();
    this.#leadership = null;
  }

  /** Returns the current leader, or null if there is none. */
  async leader(): Promise<ElectionLeader<Value> | null> {
    const first = await this.#queue.first();
    return first && { value: first.value as Value, fence: first.created };
  }

  /**
   * Yields the current leader and then each change of leader. It yields null while there is none.
   * @example
   * for await (const leader of client.election('reports').observe()) {
   *   console.log(leader?.value ?? 'no leader');
   *   break;
   * }
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<ElectionLeader<Value> | null, void, undefined> {
    const { prefix } = this.#queue;
    const candidates = new Map<string, KeyValue | Pick<KeyValue, 'rev' | 'value'>>();
    let lastYieldedRev: number | null | undefined;
    let isReady = false;
    for await (const item of this.#client.watch({ prefix, initial: true, ...options })) {
      if ('ready' in item) isReady = true;
      else if (item.deleted) candidates.delete(item.key);
      else candidates.set(item.key, item);
      const first = [...candidates.values()].sort((a, b) => a.rev - b.rev)[0] ?? null;
      if (!isReady || lastYieldedRev === (first?.rev ?? null)) continue;
      lastYieldedRev = first?.rev ?? null;
      yield first && { value: first.value as Value, fence: first.rev };
    }
  }
}
