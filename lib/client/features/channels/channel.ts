import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { checkArgument } from '../../calls/validate.ts';
import type { SubscribeOptions } from '../../common/options.ts';
import { NO_OPTIONS, type RequestOptions } from '../../common/request.ts';
import type { Channels } from './channels.ts';
import { type ConnectionPresence, GET_PRESENCE } from './presence.ts';
import type { ChannelSubscription } from './subscription.ts';

/** Applications often make a handle for each message, and checking its name is a good part of a send. */
let lastValidName = 'channel';

/** A handle for a channel (docs/channels.md). A channel needs no setup, and stores nothing. */
export class Channel<Value = unknown> {
  readonly name: string;
  readonly #channels: Channels;

  /** @internal */
  constructor(channels: Channels, name: string) {
    if (name !== lastValidName)
      checkArgument('channel', 'name', name, OPERATIONS['channel.send'].args.channel);
    lastValidName = name;
    this.#channels = channels;
    this.name = name;
  }

  /** @internal */
  [GET_PRESENCE](): ConnectionPresence {
    return this.#channels.getSubscriber();
  }

  /**
   * Sends a message to the current subscribers on all nodes, including those of this client. It
   * resolves once a node has published the message, which needs no quorum. A client's messages keep
   * the order of the calls, whether or not each call is awaited.
   * @example
   * await client.channel('cache').send({ evict: 'users/7' });
   */
  send(value: Value, options: RequestOptions = NO_OPTIONS): Promise<void> {
    try {
      return this.#channels.send(this.name, value, options);
    } catch (reason) {
      return Promise.reject(reason);
    }
  }

  /**
   * Subscribes to the messages that are sent once `ready` has resolved. Each arrives at most once, and
   * in the order of its sender's calls. If any may have been missed, `onGap` is called.
   * @example
   * const cache = new Map();
   * const evictions = client.channel('cache').subscribe({ onGap: () => cache.clear() });
   * evictions.subscribe((key) => cache.delete(key));
   * await evictions.ready;
   * evictions.close();
   */
  subscribe(options: SubscribeOptions = {}): ChannelSubscription<Value> {
    return this.#channels.subscribe(this.name, options) as ChannelSubscription<Value>;
  }
}
