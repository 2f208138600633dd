import {
  Adapter,
  type BroadcastFlags,
  type BroadcastOptions,
  ClusterAdapter,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Room,
} from 'socket.io-adapter';
import type { Channel } from '../client/client.ts';
import { Link } from './link.ts';
import { REQUEST_TIMEOUT_MS } from './requests.ts';
import type { Roster } from './roster.ts';

/** The methods of Socket.IO's default adapter, which reach only the sockets of this replica. */
const LOCAL = Adapter.prototype;

/** The part of Socket.IO's class `Namespace` that the adapter uses. */
export type Namespace = {
  readonly name: string;
  readonly adapter?: unknown;
  use(middleware: (socket: unknown, next: () => void) => void): unknown;
};

/**
 * The adapter of one namespace. Its base class waits until a call is published before it applies the
 * call to the local sockets, which may have changed rooms by then. This class applies it at once.
 */
export class ChannelAdapter extends ClusterAdapter {
  override readonly uid: string;
  readonly #link: Link;
  #closed: Promise<void> | null = null;

  constructor(
    namespace: Namespace,
    channel: Channel,
    roster: Roster,
    onError: (error: unknown) => void,
  ) {
    super(namespace);
    // Socket.IO does not close an adapter that it replaces.
    if (namespace.adapter instanceof ChannelAdapter) void namespace.adapter.close();
    const announce = (type: MessageType): void => this.publish({ type } as ClusterMessage);
    this.#link = new Link(channel, roster, {
      onMessage: (message) => this.onMessage(message as ClusterMessage),
      announce,
      // The others must not wait for the responses of a replica that receives no requests.
      onEnd: () => void this.close(),
      onError,
    });
    this.uid = this.#link.uid;
    // A dynamic namespace gets its adapter with its first socket, which must not miss events once it is connected.
    namespace.use((_socket, next) => void this.#link.opened.then(next));
    // Older versions of Socket.IO never call `init`.
    announce(MessageType.INITIAL_HEARTBEAT);
  }

  override close(): Promise<void> {
    this.#closed ??= this.#link.close();
    return this.#closed;
  }

  // These methods are not async, so that the caller gets the exceptions of the parser and of listeners.
  override broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    this.#forward(MessageType.BROADCAST, options, { packet });
    return Promise.resolve(LOCAL.broadcast.call(this, packet, options));
  }

  override addSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    this.#forward(MessageType.SOCKETS_JOIN, options, { rooms });
    return Promise.resolve(LOCAL.addSockets.call(this, options, rooms));
  }

  override delSockets(options: BroadcastOptions, rooms: Room[]): Promise<void> {
    this.#forward(MessageType.SOCKETS_LEAVE, options, { rooms });
    return Promise.resolve(LOCAL.delSockets.call(this, options, rooms));
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    this.#forward(MessageType.DISCONNECT_SOCKETS, options, { close });
    return Promise.resolve(LOCAL.disconnectSockets.call(this, options, close));
  }

  #forward(
    type: MessageType,
    { rooms, except = new Set(), flags }: BroadcastOptions,
    data: object,
  ): void {
    if (flags?.local) return;
    const opts = { rooms: [...rooms], except: [...except], flags };
    this.publish({ type, data: { ...data, opts } } as ClusterMessage);
  }

  override serverCount(): Promise<number> {
    return this.#link.prepareRequest((replicas) => 1 + replicas.length);
  }

  /**
   * Socket.IO calls `serverCount` right after this method, and waits for that many calls of `onCount` and for
   * their sum of acknowledgements. Those calls come last here, so that they omit a replica that has ended.
   */
  override broadcastWithAck(
    packet: unknown,
    options: BroadcastOptions,
    onCount: (count: number) => void,
    onAck: (response: unknown) => void,
  ): void {
    const flags: BroadcastFlags & { expectSingleResponse?: boolean } = options.flags ?? {};
    const { requests } = this.#link;
    let [ackCount, otherCount] = [0, 0];
    const requestId = requests.open({
      timeoutMs: flags.timeout,
      needsAck: flags.expectSingleResponse,
      onItem: (response) => {
        ackCount += 1;
        onAck(response);
      },
      onEnd: (error) => {
        if (error !== null) return; // Socket.IO has its own timer.
        for (let n = 0; n < otherCount; n++) onCount(0);
        onCount(ackCount);
      },
    });
    this.#forward(MessageType.BROADCAST, options, { packet, requestId });
    LOCAL.broadcastWithAck.call(this, packet, options, (count) => (ackCount += count), onAck);
    void this.#link.withReplicas((replicas) => {
      otherCount = replicas.length;
      requests.expect(requestId, flags.local ? [] : replicas);
    });
  }

  override async fetchSockets(options: BroadcastOptions): Promise<unknown[]> {
    const sockets: unknown[] = await LOCAL.fetchSockets.call(this, options);
    if (options.flags?.local) return sockets;
    const { requests } = this.#link;
    return new Promise((resolve, reject) => {
      this.#link
        .prepareRequest((replicas) => {
          const send = (): void => this.#forward(MessageType.FETCH_SOCKETS, options, { requestId });
          const requestId = requests.open({
            timeoutMs: options.flags?.timeout || REQUEST_TIMEOUT_MS,
            onItem: (socket) => sockets.push(socket),
            onEnd: (error) => (error ? reject(error) : resolve(sockets)),
            resend: send,
          });
          if (replicas.length > 0) send();
          requests.expect(requestId, replicas);
        })
        .catch(reject);
    });
  }

  override async serverSideEmit(args: unknown[]): Promise<void> {
    const callback = args.at(-1);
    if (typeof callback !== 'function') return super.serverSideEmit(args);
    const { requests } = this.#link;
    await this.#link.prepareRequest((replicas) => {
      const responses: unknown[] = [];
      if (replicas.length === 0) return callback(null, responses);
      const requestId = requests.open({
        timeoutMs: REQUEST_TIMEOUT_MS,
        onItem: (response) => responses.push(response),
        onEnd: (error) => callback(error, responses),
      });
      const data = { requestId, packet: args.slice(0, -1) };
      this.publish({ type: MessageType.SERVER_SIDE_EMIT, data } as ClusterMessage);
      requests.expect(requestId, replicas);
    });
  }

  override onMessage(message: ClusterMessage): void {
    if (message.type !== MessageType.BROADCAST || message.data.requestId !== undefined)
      return super.onMessage(message);
    // With `connectionStateRecovery`, the base class would append an offset to the event's arguments.
    const { rooms, except, flags } = message.data.opts;
    const options = { rooms: new Set(rooms), except: new Set(except), flags };
    LOCAL.broadcast.call(this, message.data.packet, options);
  }

  /** The offset is empty, because messages are not stored. */
  protected async doPublish(message: ClusterMessage): Promise<string> {
    this.#link.send(message);
    return '';
  }

  /** The other replicas ignore a response to a request that they did not make. */
  protected async doPublishResponse(_requester: string, response: ClusterResponse): Promise<void> {
    this.#link.send(response);
  }
}
