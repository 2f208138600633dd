import type { Call } from '../call.ts';
import { encodeBlocks } from './backlog.ts';
import { formatId, type WatchTarget } from './change-events.ts';
import { EventStream } from './event-stream.ts';
import type { History } from './history.ts';
import { waitUnlessInterrupted } from './interruptions.ts';
import type { Streams } from './streams.ts';
import type { WatchFeed, WatchUpdate } from './watch-feed.ts';

export type WatchStart = {
  readonly target: WatchTarget;
  readonly since: number;
  /** The current revision of the cluster. */
  readonly at: number;
  /** Whether the caller can resume at `since` without having received an event. */
  readonly canResume: boolean;
};

/** One caller's watch. It follows the shared feed, and reads the history while it is behind that. */
export class Watcher {
  readonly #call: Call;
  readonly #target: WatchTarget;
  readonly #history: History;
  readonly #events: EventStream;
  readonly #feed: WatchFeed;
  /** Every change up to this revision has been written to the stream. */
  #rev: number;
  /** The last revision from which the caller is sure to resume. */
  #announcedRev: number | null;
  /** Set while the watcher follows the feed. */
  #onBehind: (() => void) | null = null;

  constructor(streams: Streams, call: Call, { target, since, at, canResume }: WatchStart) {
    this.#call = call;
    this.#target = target;
    this.#history = streams.history;
    this.#rev = since;
    this.#announcedRev = canResume ? since : null;
    this.#events = new EventStream(call.responder, streams.backlog, () => this.#formatProgress());
    this.#feed = streams.openWatch(target, at);
  }

  /** Sends events until the call is interrupted, and then throws the reason. */
  async run(): Promise<never> {
    this.#feed.join(this.#call, (update) => this.#onUpdate(update));
    try {
      this.#events.write(encodeBlocks(this.#formatProgress()));
      for (;;) {
        while (this.#rev < this.#feed.since) await this.#sendPage();
        const behind = new Promise<void>((resolve) => (this.#onBehind = resolve));
        await waitUnlessInterrupted(this.#call, behind);
      }
    } finally {
      // The history may no longer reach back to the position of the last keep-alive.
      this.#events.write(encodeBlocks(this.#formatProgress()));
      this.#onBehind = null;
      this.#feed.leave(this.#call);
      await this.#events.finish();
    }
  }

  async #sendPage(): Promise<void> {
    await waitUnlessInterrupted(this.#call, this.#events.drained());
    const query = { ...this.#target, since: this.#rev };
    const { blocks, rev } = await this.#history.readPage(this.#call, query, this.#feed.since);
    this.#events.write(blocks);
    this.#rev = rev;
  }

  #onUpdate(update: WatchUpdate): void {
    if (this.#onBehind === null || this.#rev >= this.#feed.since) return;
    if (this.#events.isFull) {
      this.#onBehind();
      this.#onBehind = null;
    } else {
      this.#events.write(update(this.#rev));
      this.#rev = this.#feed.since;
      this.#announcedRev = this.#rev;
    }
  }

  /**
   * Moves the caller past the changes of other keys, before those are compacted. Some clients keep an
   * ID only if its event has data. The type hides that event from `onmessage`, and a reader that
   * ignores types sees an empty list of changes.
   */
  #formatProgress(): string {
    if (this.#onBehind !== null) this.#rev = Math.max(this.#rev, this.#feed.progress);
    const event = this.#rev === this.#announcedRev ? '' : 'event: progress\ndata: []\n';
    this.#announcedRev = this.#rev;
    return `${formatId(this.#target, this.#rev)}${event}\n`;
  }
}
