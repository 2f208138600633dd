import type { Channel } from '../../client/client.ts';
import { formatValue } from '../json.ts';
import { type Block, encodeBlocks } from './backlog.ts';
import { Feed } from './feed.ts';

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
