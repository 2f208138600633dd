import type { Channel, ItemStream, Watch } from '../../client/client.ts';
import { setImmediate } from '../../util/real-timers.ts';
import type { Call } from '../call.ts';
import { rejection } from '../errors.ts';
import { formatValue } from '../json.ts';
import { type Block, encodeBlocks } from './backlog.ts';
import { type Batch, lastRevOf } from './change-events.ts';

const CLIENT_CLOSED = rejection('SHUTTING_DOWN', "the gateway's client was closed; connect again");

/**
 * Shares one watch or subscription between calls. It turns the items of each turn of the event loop
 * into one update, so that a burst costs each stream one write. It never waits for a stream.
 */
abstract class Feed<Item, Update> {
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

export const GAP_EVENT = 'event: gap\ndata: null\n\n';
const GAP = Symbol('gap');

/** The messages and gaps of one channel, as events. */
export class ChannelFeed extends Feed<unknown, readonly Block[]> {
  readonly ready: Promise<void>;
  readonly #isTyped: boolean;

  constructor(channel: Channel, isTyped: boolean) {
    super();
    const subscription = channel.subscribe({ onGap: () => this.push(GAP) });
    this.ready = subscription.ready;
    this.#isTyped = isTyped;
    this.follow(subscription);
  }

  protected createUpdate(items: readonly unknown[]): readonly Block[] {
    const events = items.map((item) =>
      item === GAP ? GAP_EVENT : `data: ${formatValue(item, this.#isTyped)}\n\n`,
    );
    return encodeBlocks(events.join(''));
  }
}

/** Returns the events for those new changes that follow the revision `since`. */
export type WatchUpdate = (since: number) => readonly Block[];

type Encode = (batches: readonly Batch[]) => readonly Block[];

/** The new changes of one prefix, as events. */
export class WatchFeed extends Feed<Batch, WatchUpdate> {
  /** Future updates have every change after this revision. Earlier ones are only in the history. */
  since: number;
  readonly #watch: Watch;
  readonly #encode: Encode;

  constructor(watch: Watch, since: number, encode: Encode) {
    super();
    this.since = since;
    this.#watch = watch;
    this.#encode = encode;
    this.follow(watch.batches());
  }

  /** The revision that the updates so far cover. Unlike `since`, it advances when other keys change. */
  get progress(): number {
    return this.hasPendingItems ? this.since : (this.#watch.rev ?? this.since);
  }

  protected createUpdate(batches: readonly Batch[]): WatchUpdate {
    const firstRev = batches[0]?.[0]?.rev ?? 0;
    const blocks = this.#encode(batches);
    this.since = lastRevOf(batches.at(-1));
    return (since) => {
      if (since < firstRev) return blocks;
      // The read that started this stream was ahead of the feed.
      const unseen = batches.map((batch) => batch.filter(({ rev }) => rev > since));
      return this.#encode(unseen.filter(({ length }) => length > 0));
    };
  }
}
