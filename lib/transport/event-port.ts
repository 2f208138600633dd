import { setTimeout as sleep } from 'node:timers/promises';
import { type Context, XPublisher } from 'zeromq';
import { SYNC_TOPIC_PREFIX } from '../protocol/channels.ts';
import { HEARTBEAT_TOPIC } from '../protocol/events.ts';
import { RESET_HOLD_MS } from '../protocol/reconnect.ts';
import { backoffMs } from '../util/backoff.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import { withoutWarnings } from '../util/without-warnings.ts';
import type { Authenticator } from './authenticator.ts';
import { requestCollection } from './collection-trigger.ts';
import { listenAt } from './listen.ts';
import { ListenError } from './listen-error.ts';
import type { NodeEndpoints } from './network.ts';
import { AsyncQueue, receiveMessages } from './receive.ts';
import { detach, RetainedBytes, sumBytes } from './retained-bytes.ts';
import type { SlowConsumerAction, SlowConsumerMetrics } from './slow-consumers.ts';
import { EVENT_PORT_OPTIONS } from './sockets.ts';
import { PREFIXES_MAX, SubscriptionTable } from './subscriptions.ts';

/** The limit on unread events. Subscribers share one copy of an event, so it is also the total. */
const UNREAD_BYTES_MAX = 64 << 20;
/** When the port is reset, subscribers have this long to read the events that are queued. */
const RESET_LINGER_MS = 250;
/** A small event may retain a shared buffer of up to this size. */
const SHARED_BYTES_MAX = 16 << 10;
/** The delay before each attempt to bind the port again. */
const BACKOFF_MS = { min: 1, max: 100 };

export type EventPortOptions = {
  readonly self: NodeEndpoints;
  readonly logger: Logger;
  readonly authenticator: Authenticator | null;
  readonly slowConsumers?: SlowConsumerMetrics | undefined;
};

type Event = [topic: string, body: Uint8Array];
/** An event that was offered has the function that receives the result. */
type QueuedEvent = [...Event, onResult?: ((isAccepted: boolean) => void) | undefined];

const [accepted, refused] = [(): boolean => true, (): boolean => false];

/** The start of a message that subscribes to a sync topic. */
const SYNC_SUBSCRIPTION = `\x01${SYNC_TOPIC_PREFIX}`;

/**
 * The XPUB socket on which a node publishes heartbeats and events.
 *
 * ZeroMQ can neither limit a subscriber's queue in bytes nor disconnect one subscriber. When unread
 * events exceed the limit, the port is therefore reset. That frees the queues of slow subscribers,
 * while the others reconnect and receive the events that were published in the meantime.
 */
export class EventPort {
  readonly #context: Context;
  readonly #options: EventPortOptions;
  readonly #logger: Logger;
  readonly #onError: (error: unknown) => void;
  #socket!: XPublisher;
  #closeSocket!: () => Promise<void>;
  #inSocket!: RetainedBytes<null>;
  subscriptions: SubscriptionTable;
  /** Called after `subscriptions` may have changed. */
  onSubscriptionChange = (): void => {};
  readonly syncRequests = new AsyncQueue<string>(PREFIXES_MAX);
  dropCount = 0;
  /** The events that wait for an earlier send to settle, or for the end of a reset. */
  #outbox: QueuedEvent[] = [];
  #heldBytes = 0;
  #isHolding = false;
  #sending: Promise<void> | null = null;
  #isClosed = false;
  #reopening = Promise.resolve();

  /**
   * @param onError called if reading the socket fails, which indicates a bug.
   * @throws {TransportError} if the port cannot be bound.
   */
  constructor(context: Context, options: EventPortOptions, onError: (error: unknown) => void) {
    this.#context = context;
    this.#options = options;
    this.#logger = rateLimited(options.logger, { by: ['action'] });
    this.#onError = onError;
    this.subscriptions = this.#open();
  }

  /** Binds a new socket, and returns its subscriptions. */
  #open(): SubscriptionTable {
    const { self, authenticator } = this.#options;
    const [socket, close] = listenAt(
      XPublisher,
      this.#context,
      EVENT_PORT_OPTIONS,
      self,
      'events',
      authenticator,
    );
    this.#socket = socket;
    this.#closeSocket = close;
    this.#inSocket = new RetainedBytes((retained) => {
      if (!socket.closed) this.#checkUnread(sumBytes(retained));
    });
    const subscriptions = new SubscriptionTable();
    const onMessage = (message: Buffer): void => this.onSubscription(subscriptions, message);
    readSubscriptions(socket, onMessage).catch(this.#onError);
    return subscriptions;
  }

  /** Applies a message that subscribes or unsubscribes to the table of its socket. */
  onSubscription(subscriptions: SubscriptionTable, message: Buffer): void {
    subscriptions.handleMessage(message);
    this.onSubscriptionChange();
    if (message.toString('latin1', 0, SYNC_SUBSCRIPTION.length) === SYNC_SUBSCRIPTION)
      this.syncRequests.push(message.toString('utf8', 1));
  }

  /** Reports that a subscriber has started to lose events. */
  reportDrop(): void {
    this.#report('drop-events', {});
    this.dropCount += 1;
  }

  /**
   * Disconnects all subscribers by reopening the port. Subscribers that are still authorized
   * reconnect immediately and catch up.
   */
  disconnectAll(): void {
    this.#reopening = this.#reopening.then(() => this.#reopen(0, 0)).catch(this.#onError);
  }

  #checkUnread(bytes: number): void {
    if (bytes <= UNREAD_BYTES_MAX || this.#isHolding) return;
    this.#report('reset-subscribers', { bytes });
    this.#isHolding = true;
    this.#reopening = this.#reopening
      .then(() => this.#reopen(RESET_LINGER_MS, RESET_HOLD_MS))
      .then(() => this.#stopHolding())
      // The dropped events are garbage, which V8 would keep until another 64 MiB are allocated.
      .then(requestCollection)
      .catch(this.#onError);
  }

  /** The old subscriptions apply for `resubscribeMs` longer, so that their events are built. */
  async #reopen(lingerMs: number, resubscribeMs: number): Promise<void> {
    if (this.#isClosed) return;
    this.#socket.linger = lingerMs;
    // The port is free long before the socket has closed, and peers need their heartbeats.
    const closed = this.#closeSocket();
    const subscriptions = await this.#bindAgain();
    if (resubscribeMs > 0) await sleep(resubscribeMs);
    if (subscriptions) this.subscriptions = subscriptions;
    this.onSubscriptionChange();
    await closed;
  }

  async #bindAgain(): Promise<SubscriptionTable | null> {
    for (let attempt = 1; ; attempt += 1) {
      await sleep(backoffMs(attempt, BACKOFF_MS));
      if (this.#isClosed) return null;
      try {
        return this.#open();
      } catch (error) {
        // The old socket may still have the port, or the kernel may have given it to a connection.
        if (!(error instanceof ListenError)) throw error;
      }
    }
  }

  publish(topic: string, body: Uint8Array): void {
    if (this.#isClosed) return;
    if (this.#isHolding && topic === HEARTBEAT_TOPIC) return this.#sendOrDrop([topic, body]);
    this.#enqueue(topic, body);
  }

  /** See `Network.offer`. */
  offer(topic: string, body: Uint8Array): Promise<boolean> {
    if (this.#isClosed) return Promise.resolve(true);
    if (this.#sending || this.#isHolding || this.#socket.closed)
      return new Promise((resolve) => this.#enqueue(topic, body, resolve));
    // A failed offer is not sent again from here, so later events need not wait for its result.
    const [frame] = this.#inSocket.track([detach(body, SHARED_BYTES_MAX)], null);
    return this.#socket.send([topic, frame as Uint8Array]).then(accepted, refused);
  }

  #enqueue(...[topic, body, onResult]: QueuedEvent): void {
    this.#outbox.push([topic, detach(body, SHARED_BYTES_MAX), onResult]);
    if (!this.#isHolding) this.#sending ??= this.#sendOutbox();
    else {
      this.#heldBytes += body.length;
      if (this.#heldBytes > UNREAD_BYTES_MAX) this.#stopHolding();
    }
  }

  #stopHolding(): void {
    this.#isHolding = false;
    this.#heldBytes = 0;
    if (this.#outbox.length > 0) this.#sending ??= this.#sendOutbox();
  }

  /** Sends one event at a time, because ZeroMQ reports a full queue asynchronously. */
  async #sendOutbox(): Promise<void> {
    while (this.#outbox.length > 0 && !this.#isHolding) {
      const events = this.#outbox;
      this.#outbox = [];
      for (const [topic, body, onResult] of events) {
        const event: Event = [topic, this.#inSocket.track([body], null)[0] as Uint8Array];
        try {
          await (this.#socket.closed ? null : this.#socket.send(event));
          onResult?.(true);
        } catch (error) {
          if (onResult) onResult(false);
          else this.#onFull(event, error as NodeJS.ErrnoException);
        }
      }
    }
    this.#sending = null;
  }

  #onFull(event: Event, { code }: NodeJS.ErrnoException): void {
    if (code === 'EAGAIN') this.reportDrop();
    else this.dropCount += 1;
    this.#sendOrDrop(event);
  }

  /**
   * Sends an event to the subscribers that have room for it. ZeroMQ then skips the others until
   * they have read half of their queue, so they do not make further sends fail.
   */
  #sendOrDrop(event: Event): void {
    if (this.#socket.closed) return;
    setNoDrop(this.#socket, false);
    // Without `noDrop`, `send` can fail only while the process exits.
    this.#socket.send(event).catch(() => {});
    setNoDrop(this.#socket, true);
  }

  #report(action: SlowConsumerAction, fields: { readonly bytes?: number }): void {
    this.#options.slowConsumers?.count(action);
    this.#logger.warn('consumer.slow', { action, ...fields });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.syncRequests.end();
    this.#stopHolding();
    if (this.#sending) await this.#sending;
    await this.#closeSocket();
    await this.#reopening;
  }
}

/** zeromq.js warns that the option needs a new `bind`, although libzmq applies it immediately. */
function setNoDrop(socket: XPublisher, noDrop: boolean): void {
  withoutWarnings(() => Object.assign(socket, { noDrop }));
}

/** Reads subscriptions, which have one frame. Other messages come from an XSUB and are ignored. */
async function readSubscriptions(
  socket: XPublisher,
  onMessage: (message: Buffer) => void,
): Promise<void> {
  const received = receiveMessages(socket, ([message, ...extraFrames]) =>
    message && extraFrames.length === 0 ? message : null,
  );
  for await (const message of received) onMessage(message);
}
