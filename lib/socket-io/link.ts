import { type ClusterResponse, MessageType } from 'socket.io-adapter';
import type { Channel, ChannelSubscription, RaftmqError } from '../client/client.ts';
import { describeException } from '../util/describe-exception.ts';
import { setTimeout } from '../util/real-timers.ts';
import { Assembler } from './assembler.ts';
import { CausalOrder } from './causal-order.ts';
import { decodeFrame, encodeMessage, fromJsonMessage, readFrame } from './codec.ts';
import type { Frame, Message, Part, Probe } from './frames.ts';
import { Outbox } from './outbox.ts';
import { Pacer } from './pacer.ts';
import { Replicas } from './replicas.ts';
import { REQUEST_TIMEOUT_MS, Requests } from './requests.ts';
import type { Roster, RosterListener } from './roster.ts';
import { HEARTBEAT_CHECKS } from './silence-detector.ts';
import { sleep } from './sleep.ts';
import { Startup } from './startup.ts';

/** While something waits for other replicas, the link checks at this interval whether they have ended. */
const VERIFY_MS = 50;
const RESUBSCRIBE_MS = 2000;
/** Socket.IO does not count a sender with this ID as a replica. */
const EMITTER_UID = 'emitter';
const RESPONSES: ReadonlySet<MessageType> = new Set([
  MessageType.FETCH_SOCKETS_RESPONSE,
  MessageType.SERVER_SIDE_EMIT_RESPONSE,
  MessageType.BROADCAST_CLIENT_COUNT,
  MessageType.BROADCAST_ACK,
]);

export type LinkListener = {
  readonly onMessage: (message: Message) => void;
  /** Sends a message that has no data. */
  readonly announce: (type: MessageType) => void;
  /** It is called when the link receives no more messages, because it or the client is closed. */
  readonly onEnd: () => void;
  readonly onError: (error: unknown) => void;
};

/** Carries the messages of one namespace between this replica and the others, on one channel. */
export class Link implements RosterListener {
  readonly uid: string;
  readonly requests: Requests;
  readonly #channel: Channel;
  readonly #listener: LinkListener;
  #subscription: ChannelSubscription;
  readonly #startup = new Startup();
  readonly #assembler = new Assembler();
  readonly #pacer = new Pacer((probe) => this.#sendProbe({ from: this.uid, probe }));
  readonly #roster: Roster;
  readonly #replicas: Replicas;
  readonly #order: CausalOrder;
  readonly #outbox: Outbox;
  #verifyTimer: NodeJS.Timeout | null = null;
  #sentAtCheck = 0;
  #state: 'open' | 'closing' | 'closed' = 'open';

  constructor(channel: Channel, roster: Roster, listener: LinkListener) {
    const { onError } = listener;
    const uid = roster.join();
    this.uid = uid;
    this.requests = new Requests(onError);
    this.#channel = channel;
    this.#roster = roster;
    this.#listener = listener;
    this.#replicas = new Replicas(roster, {
      requestEcho: () => this.#sendProbe({ from: uid, to: uid, probe: 0 }),
      onAbsent: (other) => this.#stopWaitingFor(other),
    });
    this.#order = new CausalOrder({
      onMessage: (message) => this.#deliver(message),
      onError: (error) => this.#state !== 'closed' && onError(error),
    });
    this.#outbox = new Outbox({
      channel,
      uid,
      opened: this.#startup.canSend,
      pace: () => this.#pace(),
      onError: (error) => {
        roster.onSendFailed();
        onError(error);
      },
    });
    roster.listeners.add(this);
    this.#subscription = channel.subscribe({ onGap: () => this.#onSubscriptionGap() });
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
      this.#sentAtCheck = this.#roster.checkCount;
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

  /** Calls `use` with the other replicas, which is at once if they have had time to announce themselves. */
  async withReplicas<Result>(use: (replicas: readonly string[]) => Result): Promise<Result> {
    if (!this.#startup.isComplete) await this.#startup.ended;
    this.#verifySoon();
    return use(this.#replicas.list());
  }

  /** Like `withReplicas`, but reports if the link cannot know the other replicas. */
  prepareRequest<Result>(use: (replicas: readonly string[]) => Result): Promise<Result> {
    return this.withReplicas((replicas) => {
      if (!this.#startup.isSubscribed && this.#state === 'open') {
        const message =
          'the Socket.IO adapter is not subscribed yet, so a request covers only this replica; ' +
          'check that the client port and the events port of the nodes are reachable';
        this.#listener.onError(new Error(message));
      }
      return use(replicas);
    });
  }

  async close(): Promise<void> {
    this.#listener.announce(MessageType.ADAPTER_CLOSE);
    this.#state = 'closing';
    this.#startup.end();
    await this.#outbox.flush();
    this.#state = 'closed';
    this.#roster.leave();
    // Socket.IO closes the adapter of an empty namespace before its listeners for `disconnect` make their requests.
    setTimeout(() => {
      this.#subscription.close();
      this.#roster.listeners.delete(this);
    }, REQUEST_TIMEOUT_MS).unref();
  }

  check(): boolean {
    if (this.#state === 'closed') return false;
    const { silence } = this.#replicas;
    for (const part of [this.#assembler, this.#pacer, this.#order, this.requests]) part.check();
    if (this.#state === 'open' && !silence.isIdle) {
      silence.check();
      // The detector needs the echo of a message.
      if (this.#roster.checkCount - this.#sentAtCheck >= HEARTBEAT_CHECKS)
        this.#listener.announce(MessageType.HEARTBEAT);
    }
    return (
      this.#pacer.awaited.length > 0 ||
      ![silence, this.#assembler, this.#order].every((it) => it.isIdle)
    );
  }

  onAbsent(processId: string): void {
    this.#order.stopWaitingFor(processId);
    for (const uid of this.#replicas.listInProcess(processId)) this.#stopWaitingFor(uid);
  }

  onForgotten(processId: string): boolean {
    for (const uid of this.#replicas.listInProcess(processId)) this.#replicas.remove(uid);
    return this.#order.forget(processId);
  }

  /** A lost message may have announced a replica, so this asks all of them to announce themselves. */
  onGap(): void {
    if (this.#state !== 'open') return;
    this.#roster.wake(this);
    this.#replicas.onGap();
    this.requests.onGap();
    this.#listener.announce(MessageType.INITIAL_HEARTBEAT);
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
      await sleep(RESUBSCRIBE_MS, { ref: false });
      if (this.#state !== 'open') return;
      this.#subscription = this.#channel.subscribe({ onGap: () => this.#onSubscriptionGap() });
    }
  }

  async #receive(): Promise<void> {
    // The loop gets the same error as `ready`, unless the subscription was merely closed or is late.
    this.#subscription.ready.then(
      () => {
        if (this.#state === 'closed') return;
        this.#startup.onSubscribed();
        // A replica that has stopped waiting has announced itself before it could hear the answers.
        if (this.#startup.isComplete) this.onGap();
      },
      () => {},
    );
    for await (const value of this.#subscription) {
      try {
        this.#roster.wake(this);
        this.#onFrame(readFrame(value));
      } catch (error) {
        this.#listener.onError(error);
      }
    }
  }

  /** If `ready` has timed out, the first gap says that the subscription has started. */
  #onSubscriptionGap(): void {
    if (this.#state === 'closed') return;
    if (!this.#startup.isSubscribed) this.#startup.onSubscribed();
    this.onGap();
  }

  #onFrame(frame: Frame): void {
    if ('json' in frame) this.#onFrame(fromJsonMessage(frame));
    else if (('uid' in frame ? frame.uid : frame.from) === this.uid) {
      this.#startup.onAnnounced();
      this.#replicas.silence.onEcho();
    } else if ('uid' in frame) this.#order.receive(frame);
    else if ('bytes' in frame) this.#onPart(frame);
    else if ('probe' in frame) this.#onProbe(frame);
  }

  #onPart(part: Part): void {
    // The sender's heartbeats wait behind its large message.
    if (this.#order.markAlive(part.from))
      this.#deliver({ type: MessageType.HEARTBEAT, uid: part.from });
    const bytes = this.#assembler.add(part);
    if (bytes !== null) this.#onFrame(decodeFrame(bytes));
  }

  #onProbe({ from, to, probe }: Probe): void {
    if (to === undefined) this.#sendProbe({ from: this.uid, to: from, probe });
    else if (to === this.uid) this.#pacer.onConfirmed(from, probe);
  }

  /** Probes bypass the outbox, or two replicas with a backlog would wait for each other. */
  #sendProbe(probe: Probe): void {
    // A failure loses no event. It only lets the pacer's wait expire.
    this.#channel.send(probe).catch(() => {});
  }

  #deliver(message: Message): void {
    const { type, uid } = message;
    if (type === MessageType.ADAPTER_CLOSE) return this.#replicas.remove(uid);
    if (this.#state !== 'open' && !RESPONSES.has(type)) return;
    if (uid !== EMITTER_UID) this.#replicas.onHeard(uid);
    try {
      if (RESPONSES.has(type)) this.requests.onResponse(message as ClusterResponse);
      else if (type === MessageType.INITIAL_HEARTBEAT) {
        this.requests.onGap();
        this.#listener.announce(MessageType.HEARTBEAT);
      } else if (type !== MessageType.HEARTBEAT) this.#listener.onMessage(message);
    } catch (error) {
      this.#listener.onError(error); // A listener that throws must not hold back other messages.
    }
  }

  async #pace(): Promise<void> {
    if (this.#state === 'closed') return;
    this.#roster.wake(this);
    this.#verifySoon();
    const present = this.#replicas.list();
    await this.#pacer.wait(this.#order.replicas.filter((uid) => present.includes(uid)));
  }

  /** A replica that has answered in the meantime costs no query, because the roster has just heard it. */
  #verifySoon(): void {
    this.#verifyTimer ??= setTimeout(() => {
      this.#verifyTimer = null;
      const awaited = [...this.requests.listAwaited(), ...this.#pacer.awaited];
      // `serverCount` waits for no replica, but its next result should be current.
      this.#replicas.verify(awaited.length > 0 ? awaited : this.#replicas.list());
      if (awaited.length > 0) this.#verifySoon();
    }, VERIFY_MS).unref();
  }

  #stopWaitingFor(uid: string): void {
    this.#pacer.stopWaitingFor(uid);
    this.requests.stopWaitingFor(uid);
  }
}
