import type { Dealer, Event, EventType, Request, Subscriber } from 'zeromq';
import { type HostResolver, parseHostName } from '../util/hosts.ts';
import {
  clearInterval,
  clearTimeout,
  monotonicNow,
  setInterval,
  setTimeout,
} from '../util/real-timers.ts';
import { retryOnEintr } from '../util/retry-eintr.ts';
import { acceptsConnections } from './probe.ts';
import { type MessageSource, receiveMessages } from './receive.ts';

/** The time allowed from the TCP connection to the end of the ZMTP handshake. */
export const HANDSHAKE_TIMEOUT_MS = 3000;

/**
 * By event type, how long Dial waits for the next socket event before it replaces the socket.
 *
 * After most failures ZeroMQ reconnects and reports that immediately. It never reconnects if the
 * other side does not speak ZMTP, has the wrong socket type, or sends invalid data. A real node may
 * take over that address later, so Dial keeps trying.
 */
const STALL_TIMEOUT_MS: Partial<Record<EventType, number>> = {
  connect: HANDSHAKE_TIMEOUT_MS + 1000,
  disconnect: 1000,
};

/** The delay before retrying after a socket fails, for example for lack of file descriptors. */
const REOPEN_DELAY_MS = 100;

/** A failed handshake as ZeroMQ reports it. `status` is the ZAP status from the listener. */
export type HandshakeError = { readonly code?: string; readonly status?: number };

/** Chooses the credentials with which one endpoint is dialed. */
export type DialStrategy = {
  /** Called after a successful handshake. */
  onAccepted(): void;
  /** Called after a failed handshake. Returns the delay in ms before the next attempt. */
  onRejected(error: HandshakeError, elapsedMs: number): number | Promise<number>;
};

export type DialOptions<S> = {
  readonly endpoint: string;
  readonly hosts: HostResolver;
  /** If set, `checkAddress` runs at this interval. Set it only for the name of a single node. */
  readonly addressCheckMs?: number;
  /** Null if authentication is disabled. */
  readonly strategy: DialStrategy | null;
  /** Creates a configured socket that is not yet connected. */
  readonly createSocket: () => S;
  /** Called when the connection goes up or down. */
  readonly onStateChange: (up: boolean) => void;
  /** If omitted, the socket is never read. */
  readonly onMessage?: (frames: Buffer[]) => void;
  /** Called when the endpoint is unreachable or rejects the handshake. Dial then retries. */
  readonly onConnectFailure?: () => void;
  /** Called after a failed handshake if there is no `strategy`. ZeroMQ then reconnects by itself. */
  readonly onHandshakeFailure?: () => Promise<void>;
  /** Called for an unexpected error, which indicates a bug. */
  readonly onError: (error: unknown) => void;
};

/**
 * Maintains one outgoing connection until it is closed, and replaces the socket whenever ZeroMQ
 * would not reconnect by itself. A socket is never connected twice, because it could briefly have
 * two connections and would alternate messages between them.
 */
export class Dial<S extends Dealer | Request | Subscriber> {
  /** True from a successful handshake until the connection is lost. */
  up = false;
  /** Null while no socket is open, for example when file descriptors are exhausted. */
  socket: S | null = null;
  #openError: string | null = null;
  readonly #options: DialOptions<S>;
  /** Resolves when ZeroMQ's I/O thread has released every socket opened so far. */
  #released: Promise<void> = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;
  /** The time of the TCP connection, which precedes the handshake. */
  #connectedAtMs = 0;
  #isClosed = false;
  readonly #addressTimer: NodeJS.Timeout | undefined;
  #isCheckingAddress = false;

  constructor(options: DialOptions<S>) {
    this.#options = options;
    const { addressCheckMs, endpoint } = options;
    if (addressCheckMs !== undefined && parseHostName(endpoint) !== null) {
      this.#addressTimer = setInterval(() => this.checkAddress(), addressCheckMs).unref();
    }
    this.#open();
  }

  /** Sends a message over a DEALER socket, which exists while the connection is up. */
  readonly send = (frames: Uint8Array[]): Promise<void> => (this.socket as Dealer).send(frames);

  /** The reason why no socket has been dialed, or null. */
  get openError(): string | null {
    return this.socket ? this.#options.hosts.explainWait(this.socket) : this.#openError;
  }

  /** Disconnects, reports the connection as down, and dials again with a new socket. */
  redial(afterMs = 0): void {
    if (this.#isClosed) return;
    this.#disconnect();
    this.#setState(false);
    if (afterMs === 0) this.#open();
    else this.#timer = setTimeout(() => this.#open(), afterMs);
  }

  /**
   * Reconnects if the host name no longer resolves to the address of this connection, even if the
   * connection is up. The old address may belong to another node, or to a frozen process.
   */
  checkAddress(): void {
    if (this.#isCheckingAddress) return;
    this.#isCheckingAddress = true;
    this.#followHostName()
      .catch(this.#options.onError)
      .finally(() => {
        this.#isCheckingAddress = false;
      });
  }

  async #followHostName(): Promise<void> {
    const { socket } = this;
    const { hosts, endpoint } = this.#options;
    const address = socket && (await hosts.findNewAddress(socket));
    if (address === null || socket !== this.socket) return;
    // DNS caches can return an outdated address, which must not replace a working connection.
    if (this.up && !(await acceptsConnections(address, Number(new URL(endpoint).port)))) return;
    if (socket === this.socket) this.redial();
  }

  /** Resolves when ZeroMQ has released the socket. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.up = false;
    clearInterval(this.#addressTimer);
    this.#disconnect();
    await this.#released;
  }

  #disconnect(): void {
    clearTimeout(this.#timer);
    this.socket?.close();
    this.socket = null;
  }

  #open(): void {
    const { endpoint, hosts, createSocket, onMessage, onError } = this.#options;
    let socket: S | null = null;
    try {
      const created = createSocket();
      socket = created;
      const events = retryOnEintr(() => created.events);
      this.#released = Promise.all([
        this.#released,
        this.#read<Event>(created, events, (event) => this.#onEvent(event)),
        onMessage && this.#read<Buffer[]>(created, created, onMessage),
      ]).then(() => {});
      hosts.connect(created, endpoint);
      this.socket = created;
      this.#openError = null;
    } catch (error) {
      socket?.close();
      const { code, message } = error as NodeJS.ErrnoException;
      this.#openError = `cannot open a socket: ${message}`;
      // EMFILE is not a bug, and other files may be closed soon.
      if (code !== 'EMFILE') onError(error);
      this.redial(REOPEN_DELAY_MS);
    }
  }

  /** Passes each item to `handle` until the socket is closed. */
  async #read<T>(socket: S, source: MessageSource<T>, handle: (item: T) => void): Promise<void> {
    const { onError } = this.#options;
    try {
      for await (const item of receiveMessages(source, (message) => message)) {
        if (socket !== this.socket) continue;
        try {
          handle(item);
        } catch (error) {
          onError(error);
        }
      }
    } catch (error) {
      onError(error);
      if (socket === this.socket) this.redial(REOPEN_DELAY_MS);
    }
  }

  #onEvent(event: Event): void {
    clearTimeout(this.#timer);
    const timeoutMs = STALL_TIMEOUT_MS[event.type];
    if (timeoutMs) this.#timer = setTimeout(() => this.#onStalled(), timeoutMs);
    switch (event.type) {
      case 'connect':
        this.#connectedAtMs = monotonicNow();
        break;
      case 'connect:retry':
        this.#options.onConnectFailure?.();
        void this.#redialIfHostMoved();
        break;
      case 'handshake':
        this.#options.strategy?.onAccepted();
        this.#setState(true);
        break;
      case 'handshake:error:protocol':
      case 'handshake:error:auth':
      case 'handshake:error:other':
        this.#onHandshakeError(event.error).catch(this.#options.onError);
        break;
      case 'disconnect':
        this.#setState(false);
        break;
      default:
    }
  }

  #onStalled(): void {
    this.#reportFailedAddress();
    this.redial();
  }

  /** Makes later sockets prefer another address of the host name, if it has several. */
  #reportFailedAddress(): void {
    if (this.socket) void this.#options.hosts.hasMoved(this.socket);
  }

  #setState(up: boolean): void {
    if (up === this.up) return;
    this.up = up;
    this.#options.onStateChange(up);
  }

  /** Reconnects if the host name now resolves to a different address. */
  async #redialIfHostMoved(): Promise<void> {
    const { socket } = this;
    const hasMoved = socket !== null && (await this.#options.hosts.hasMoved(socket));
    if (hasMoved && socket === this.socket && !this.up) this.redial();
  }

  /** Lets the strategy choose other credentials and a delay, and then dials again. */
  async #onHandshakeError(error: HandshakeError): Promise<void> {
    const { strategy, onConnectFailure, onHandshakeFailure } = this.#options;
    if (strategy === null) return await onHandshakeFailure?.();
    this.#reportFailedAddress();
    // Close the socket, or ZeroMQ would reconnect with the same credentials.
    this.#disconnect();
    const delayMs = await strategy.onRejected(error, monotonicNow() - this.#connectedAtMs);
    if (this.#isClosed) return;
    if (this.socket === null) this.redial(delayMs);
    onConnectFailure?.();
  }
}
