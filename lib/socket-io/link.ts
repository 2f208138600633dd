import { setTimeout as sleep } from 'node:timers/promises';
import { MessageType } from 'socket.io-adapter';
import type { Channel, ChannelSubscription, RaftmqError } from '../client/client.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { describeException } from '../util/describe-exception.ts';
import { Assembler } from './assembler.ts';
import { CausalOrder } from './causal-order.ts';
import { decodeFrame, encodeMessage, fromJsonMessage } from './codec.ts';
import type { Frame, Message, Part, Probe } from './frames.ts';
import { Outbox } from './outbox.ts';
import { Pacer } from './pacer.ts';
import { Presence } from './presence.ts';
import { Startup } from './startup.ts';

/** Waits are counted in checks instead of time, so that a blocked event loop does not use them up. */
const CHECK_MS = 1000;
const RESUBSCRIBE_MS = 2000;
/** Socket.IO does not count a sender with this ID as a replica. */
const EMITTER_UID = 'emitter';
/** Socket.IO's timeout for a request. */
const REQUEST_TIMEOUT_MS = 5000;
/** These complete a request. A replica that leaves will not answer it. */
const RESPONSES: ReadonlySet<MessageType> = new Set([
  MessageType.FETCH_SOCKETS_RESPONSE,
  MessageType.SERVER_SIDE_EMIT_RESPONSE,
  MessageType.BROADCAST_CLIENT_COUNT,
  MessageType.BROADCAST_ACK,
  MessageType.ADAPTER_CLOSE,
]);

export type LinkListener = {
  readonly onMessage: (message: Message) => void;
  readonly onGap: () => void;
  /** It is called when the link receives no more messages, because it or the client is closed. */
  readonly onEnd: () => void;
  readonly onError: (error: unknown) => void;
};

/** Carries the messages of one namespace between this replica and the others, on one channel. */
export class Link {
  readonly #channel: Channel;
  readonly #uid: string;
  readonly #listener: LinkListener;
  #subscription: ChannelSubscription;
  readonly #startup = new Startup();
  readonly #assembler = new Assembler();
  readonly #pacer = new Pacer((probe) => this.#sendProbe({ from: this.#uid, probe }));
  readonly #presence = new Presence({
    requestEcho: () => this.#sendProbe({ from: this.#uid, to: this.#uid, probe: 0 }),
    onAbsent: (uid) => this.#deliver({ type: MessageType.ADAPTER_CLOSE, uid }),
  });
  readonly #order: CausalOrder;
  readonly #outbox: Outbox;
  readonly #timer = setInterval(() => this.#check(), CHECK_MS);
  #state: 'open' | 'closing' | 'closed' = 'open';

  constructor(channel: Channel, uid: string, listener: LinkListener) {
    const { onError } = listener;
    this.#channel = channel;
    this.#uid = uid;
    this.#listener = listener;
    this.#order = new CausalOrder({
      onMessage: (message) => this.#deliver(message),
      onError: (error) => this.#state !== 'closed' && onError(error),
    });
    const pace = async (): Promise<void> => {
      if (this.#state !== 'closed') await this.#pacer.wait(this.#order.replicas);
    };
    this.#outbox = new Outbox({ channel, uid, opened: this.#startup.canSend, pace, onError });
    this.#subscription = channel.subscribe({ onGap: () => this.#onGap() });
    this.#keepReceiving().catch(onError).then(listener.onEnd).catch(onError);
  }

  /** Encodes the message at once, because the caller may change its values afterwards. */
  send(message: Message): void {
    try {
      // An async listener for `disconnect` may emit after the others have seen this replica leave.
      const bytes =
        this.#state === 'open'
          ? this.#order.stamp(message, encodeMessage)
          : encodeMessage({ ...message, uid: EMITTER_UID });
      this.#outbox.add(bytes);
    } catch (cause) {
      const text =
        `the Socket.IO adapter cannot encode a message of type ${MessageType[message.type]}: ` +
        `${describeException(cause).reason}; check that JSON.stringify accepts the arguments and socket.data`;
      this.#listener.onError(new Error(text, { cause }));
    }
  }

  /** Resolves once the link receives messages, or has stopped waiting for that. */
  get opened(): Promise<void> {
    return this.#startup.canSend;
  }

  /** Waits until the other replicas have had time to announce themselves. Returns null if they have. */
  waitForReplicas(): Promise<void> | null {
    if (this.#startup.isComplete) return null;
    return this.#startup.ended.then(() => {
      if (this.#startup.isSubscribed || this.#state !== 'open') return;
      const message =
        'the Socket.IO adapter is not subscribed yet, so a request covers only this replica; ' +
        'check that the client port and the events port of the nodes are reachable';
      this.#listener.onError(new Error(message));
    });
  }

  async close(): Promise<void> {
    this.#state = 'closing';
    this.#startup.end();
    await this.#outbox.flush();
    this.#state = 'closed';
    clearInterval(this.#timer);
    // Socket.IO closes the adapter of an empty namespace before its listeners for `disconnect` make their requests.
    setTimeout(() => this.#subscription.close(), REQUEST_TIMEOUT_MS).unref();
  }

  /** An error such as `UNAUTHORIZED` ends a subscription, but an operator can remove its cause. */
  async #keepReceiving(): Promise<void> {
    for (;;) {
      try {
        return await this.#receive();
      } catch (error) {
        if (this.#state !== 'open' || (error as RaftmqError).code === 'CLOSED') throw error;
        this.#listener.onError(error);
      }
      await sleep(RESUBSCRIBE_MS, undefined, { ref: false });
      if (this.#state !== 'open') return;
      this.#subscription = this.#channel.subscribe({ onGap: () => this.#onGap() });
    }
  }

  async #receive(): Promise<void> {
    // The loop gets the same error as `ready`, unless the subscription was merely closed or is late.
    this.#subscription.ready.then(
      () => this.#onSubscribed(),
      () => {},
    );
    for await (const value of this.#subscription) {
      try {
        // A client with the option `rawValues` does not decode.
        this.#onFrame(value instanceof Raw ? decodeFrame(value.bytes) : (value as Frame));
      } catch (error) {
        this.#listener.onError(error);
      }
    }
  }

  #onSubscribed(): void {
    if (this.#state === 'closed') return;
    this.#startup.onSubscribed();
    // A replica that has stopped waiting has announced itself before it could hear the answers.
    if (this.#startup.isComplete) this.#listener.onGap();
  }

  /** If `ready` has timed out, the first gap says that the subscription has started. */
  #onGap(): void {
    if (this.#state === 'closed') return;
    if (!this.#startup.isSubscribed) this.#startup.onSubscribed();
    this.#listener.onGap();
  }

  #onFrame(frame: Frame): void {
    if ('json' in frame) this.#onFrame(fromJsonMessage(frame));
    else if (('uid' in frame ? frame.uid : frame.from) === this.#uid) this.#onEcho();
    else if ('uid' in frame) this.#order.receive(frame);
    else if ('bytes' in frame) this.#onPart(frame);
    else if ('probe' in frame) this.#onProbe(frame);
  }

  #onEcho(): void {
    this.#startup.onAnnounced();
    this.#presence.onEcho();
  }

  #onPart(part: Part): void {
    // The sender's heartbeats wait behind its large message.
    if (this.#order.markAlive(part.from))
      this.#deliver({ type: MessageType.HEARTBEAT, uid: part.from });
    const bytes = this.#assembler.add(part);
    if (bytes !== null) this.#onFrame(decodeFrame(bytes));
  }

  #onProbe({ from, to, probe }: Probe): void {
    if (to === undefined) this.#sendProbe({ from: this.#uid, to: from, probe });
    else if (to === this.#uid) this.#pacer.onConfirmed(from, probe);
  }

  /** Probes bypass the outbox, or two replicas with a backlog would wait for each other. */
  #sendProbe(probe: Probe): void {
    // A failure loses no event. It only lets the pacer's wait expire.
    this.#channel.send(probe).catch(() => {});
  }

  #deliver(message: Message): void {
    if (message.type === MessageType.ADAPTER_CLOSE) this.#pacer.stopWaitingFor(message.uid);
    else this.#presence.onHeard(message.uid);
    try {
      if (this.#state === 'open' || RESPONSES.has(message.type)) this.#listener.onMessage(message);
    } catch (error) {
      this.#listener.onError(error); // A listener that throws must not hold back other messages.
    }
  }

  #check(): void {
    this.#assembler.check();
    this.#pacer.check();
    if (this.#state === 'open') this.#presence.check();
    this.#order.check();
  }
}
