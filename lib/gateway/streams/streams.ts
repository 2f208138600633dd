import type { Channel, Client } from '../../client/client.ts';
import { Backlog } from './backlog.ts';
import { ChangeEncoder, type WatchTarget } from './change-events.ts';
import { ChannelFeed, WatchFeed } from './feed.ts';
import { History } from './history.ts';

/**
 * The state that the streams of one gateway share. A caller that opens a feed must join it at once.
 *
 *     subscription ─► ChannelFeed ─┐
 *     watch ────────► WatchFeed ───┼─► blocks, counted in Backlog ─► one EventStream for each call
 *     changes ──────► History ─────┘
 */
export class Streams {
  readonly backlog: Backlog;
  readonly history: History;
  readonly #client: Client;
  readonly #encoder = new ChangeEncoder();
  readonly #channels = new Map<string, ChannelFeed>();
  readonly #watches = new Map<string, WatchFeed>();

  constructor(client: Client, backlogBytesMax: number) {
    this.#client = client;
    this.backlog = new Backlog(backlogBytesMax);
    this.history = new History(client, this.#encoder);
  }

  openChannel(channel: Channel, isTyped: boolean): ChannelFeed {
    const key = `${isTyped} ${channel.name}`;
    const feed = this.#channels.getOrInsertComputed(key, () => new ChannelFeed(channel, isTyped));
    feed.onClosed = () => this.#channels.delete(key);
    return feed;
  }

  /** @param at The current revision, after which a new feed starts. */
  openWatch(target: WatchTarget, at: number): WatchFeed {
    const key = JSON.stringify(target);
    const feed = this.#watches.getOrInsertComputed(key, () => {
      const watch = this.#client.watch({ prefix: target.prefix, since: at });
      return new WatchFeed(watch, at, (batches) => this.#encoder.encode(target, batches));
    });
    feed.onClosed = () => this.#watches.delete(key);
    return feed;
  }
}
