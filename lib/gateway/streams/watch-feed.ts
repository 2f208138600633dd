import type { Watch } from '../../client/client.ts';
import type { Block } from './backlog.ts';
import { type Batch, lastRevOf } from './change-events.ts';
import { Feed } from './feed.ts';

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
