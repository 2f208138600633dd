import type { KeyValue } from '../operations.ts';
import type { Lock } from './lock.ts';
import type { RecipeClient } from './recipe-client.ts';
import { type WaitOptions, WaitQueue } from './wait-queue.ts';

export type ElectionLeader<Value = unknown> = {
  readonly value: Value;
  /** Grows with every leader. */
  readonly fence: number;
};

/** One leader at a time among programs that do the same work; the next one follows at once. */
export class Election<Value = unknown> {
  readonly #client: RecipeClient;
  readonly #queue: WaitQueue;
  #leadership: Lock | null = null;

  constructor(client: RecipeClient, name: string) {
    this.#client = client;
    this.#queue = new WaitQueue(client, 'elections', name);
  }

  /**
   * Resolves when this program leads; `signal` of the result aborts once somebody else may lead.
   */
  async campaign(value: Value, options: WaitOptions = {}): Promise<Lock> {
    this.#leadership = await this.#queue.acquire(value, options);
    return this.#leadership;
  }

  /** Lets the next one lead. Nothing happens if this program does not. */
  async resign(): Promise<void> {
    await this.#leadership?.release();
    this.#leadership = null;
  }

  /** Who leads now, or null if nobody does. */
  async leader(): Promise<ElectionLeader<Value> | null> {
    const first = await this.#queue.first();
    return first && { value: first.value as Value, fence: first.created };
  }

  /**
   * Who leads now, and whoever does after that, each as soon as it is known; null while nobody does.
   * @example
   * for await (const leader of client.election('reports').observe()) {
   *   console.log(leader?.value ?? 'nobody');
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
