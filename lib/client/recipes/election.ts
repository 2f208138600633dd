import type { KeyValue } from '../operations.ts';
import type { Lock } from './lock.ts';
import type { RecipeClient } from './recipe-client.ts';
import { Line, type WaitOptions } from './wait-queue.ts';

export type Elected<Value = unknown> = {
  readonly value: Value;
  /** Grows with every leader. */
  readonly fence: number;
};

/** One leader at a time among programs that do the same work; the next one follows at once. */
export class Election<Value = unknown> {
  readonly #client: RecipeClient;
  readonly #line: Line;
  #office: Lock | null = null;

  constructor(client: RecipeClient, name: string) {
    this.#client = client;
    this.#line = new Line(client, 'elections', name);
  }

  /**
   * Resolves when this program leads; `signal` of the result aborts once somebody else may lead.
   */
  async campaign(value: Value, options: WaitOptions = {}): Promise<Lock> {
    this.#office = await this.#line.enter(value, options);
    return this.#office;
  }

  /** Lets the next one lead. Nothing happens if this program does not. */
  async resign(): Promise<void> {
    await this.#office?.release();
    this.#office = null;
  }

  /** Who leads now, or null if nobody does. */
  async leader(): Promise<Elected<Value> | null> {
    const first = await this.#line.first();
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
  ): AsyncGenerator<Elected<Value> | null, void, undefined> {
    const { prefix } = this.#line;
    const revs = new Map<string, KeyValue | Pick<KeyValue, 'rev' | 'value'>>();
    let told: number | null | undefined;
    let isReady = false;
    for await (const item of this.#client.watch({ prefix, initial: true, ...options })) {
      if ('ready' in item) isReady = true;
      else if (item.deleted) revs.delete(item.key);
      else revs.set(item.key, item);
      const first = [...revs.values()].sort((a, b) => a.rev - b.rev)[0] ?? null;
      if (!isReady || told === (first?.rev ?? null)) continue;
      told = first?.rev ?? null;
      yield first && { value: first.value as Value, fence: first.rev };
    }
  }
}
