import type { ItemStream } from '../../client/client.ts';
import { setImmediate } from '../../util/real-timers.ts';
import type { Call } from '../call.ts';
import { rejection } from '../errors.ts';

const CLIENT_CLOSED = rejection('SHUTTING_DOWN', "the gateway's client was closed; connect again");

/**
 * Shares one watch or subscription between calls. It turns the items of each turn of the event loop
 * into one update, so that a burst costs each stream one write. It never waits for a stream.
 */
export abstract class Feed<Item, Update> {
  /** Called once, when the source has ended or the last call has left. */
  onClosed = (): void => {};
  readonly #listeners = new Map<Call, (update: Update) => void>();
  #source: ItemStream<Item> | null = null;
  #pending: Item[] = [];

  join(call: Call, listener: (update: Update) => void): void {
    this.#listeners.set(call, listener);
  }

  leave(call: Call): void {
    this.#listeners.delete(call);
    if (this.#listeners.size === 0) this.#close();
  }

  protected abstract createUpdate(items: readonly Item[]): Update;

  protected get hasPendingItems(): boolean {
    return this.#pending.length > 0;
  }

  protected follow(source: ItemStream<Item>): void {
    this.#source = source;
    source.subscribe({
      next: (item) => this.push(item),
      error: (reason) => this.#fail(reason as Error),
      complete: () => this.#fail(CLIENT_CLOSED),
    });
  }

  protected push(item: Item): void {
    if (this.#pending.push(item) === 1) setImmediate(() => this.#flush());
  }

  #flush(): void {
    const items = this.#pending;
    if (items.length === 0) return;
    this.#pending = [];
    try {
      const update = this.createUpdate(items);
      for (const listener of this.#listeners.values()) listener(update);
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  #fail(reason: Error): void {
    this.#flush();
    this.#close();
    for (const call of this.#listeners.keys()) call.interrupt(reason);
  }

  #close(): void {
    if (this.#source === null) return;
    this.#source.close();
    this.#source = null;
    this.onClosed();
  }
}
