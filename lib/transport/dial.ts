import type { Dealer, Event, EventType, Subscriber } from 'zeromq';
import type { HostResolver } from '../util/hosts.ts';
import { retryOnEintr } from '../util/retry-eintr.ts';
import { type MessageSource, receiveMessages } from './receive.ts';

/** How long a connection may take from TCP to the end of the handshake, in ms. */
export const HANDSHAKE_TIMEOUT_MS = 3000;

/**
 * When to give up on a connection that has got so far and goes no further, in ms. ZeroMQ connects
 * again by itself after most failures, and says so at once. After some it never does: what answers
 * there does not speak ZMTP, or has the wrong kind of socket, or sent garbage later on. Whoever
 * that was may be gone tomorrow, so we dial again.
 */
const STALL_TIMEOUT_MS: Partial<Record<EventType, number>> = {
  connect: HANDSHAKE_TIMEOUT_MS + 1000,
  disconnect: 1000,
};

/** When to try again if the process may open no more files, in ms. */
const REOPEN_DELAY_MS = 100;

/** Why a handshake failed, as ZeroMQ has it: `status` is an answer of whoever listens. */
export type HandshakeError = { readonly code?: string; readonly status?: number };

/** The keys with which one endpoint is dialled. */
export type DialStrategy = {
  /** They were taken. */
  onAccepted(): void;
  /** They were not. @returns when to dial again, in ms, with the keys as they are then. */
  onRejected(error: HandshakeError, elapsedMs: number): number | Promise<number>;
  /** @returns true if they do not count any more, and others are to be used. */
  refreshCredentials?(): boolean;
};

export type DialOptions<S> = {
  readonly endpoint: string;
  readonly hosts: HostResolver;
  /** Null without keys. */
  readonly strategy: DialStrategy | null;
  /** A new socket with its options, not connected. */
  readonly createSocket: () => S;
  /** The connection was made, or lost. */
  readonly onStateChange: (up: boolean) => void;
  /** Left out, nothing is received. */
  readonly onMessage?: (frames: Buffer[]) => void;
  /** Nobody was reached, or nobody let us in. It is tried again. */
  readonly onConnectFailure?: () => void;
  /** Something went wrong that has no explanation: a bug. */
  readonly onError: (error: unknown) => void;
};

/**
 * One connection that is dialled for ever: a socket, and another where ZeroMQ would not get through. Never the same
 * one again: it could have two connections for a while, and messages would take turns between them.
 */
export class Dial<S extends Dealer | Subscriber> {
  /** True between a handshake and the loss of the connection. */
  up = false;
  /** Null while there is none, as when open files are used up. */
  socket: S | null = null;
  /** In words, why none can be opened. */
  openError: string | null = null;
  readonly #options: DialOptions<S>;
  /** Until ZeroMQ's own thread has let go of each socket. */
  #released: Promise<void> = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;
  /** When the system had made the connection: the handshake comes after it. */
  #connectedAtMs = 0;
  #isClosed = false;

  constructor(options: DialOptions<S>) {
    this.#options = options;
    this.#open();
  }

  /** Hangs up, which is told, and dials again with another socket. */
  redial(afterMs = 0): void {
    if (this.#isClosed) return;
    this.#disconnect();
    this.#setUp(false);
    if (afterMs === 0) this.#open();
    else this.#timer = setTimeout(() => this.#open(), afterMs);
  }

  /** Other keys may count: dials again if this connection was made with some that do not any more. */
  refreshCredentials(): void {
    if (this.#options.strategy?.refreshCredentials?.()) this.redial();
  }

  /** Resolves when ZeroMQ's own thread has let go of it: a thread that ends before aborts the process. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.up = false;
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
      this.openError = null;
    } catch (error) {
      socket?.close();
      const { code, message } = error as NodeJS.ErrnoException;
      this.openError = `cannot open a socket: ${message}`;
      // others may be closed soon
      if (code !== 'EMFILE') onError(error);
      this.redial(REOPEN_DELAY_MS);
    }
  }

  /** Ends when the socket is closed. */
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
    if (timeoutMs) this.#timer = setTimeout(() => this.redial(), timeoutMs);
    switch (event.type) {
      case 'connect':
        this.#connectedAtMs = performance.now();
        break;
      case 'connect:retry':
        this.#options.onConnectFailure?.();
        void this.#redialIfHostMoved();
        break;
      case 'handshake':
        this.#options.strategy?.onAccepted();
        this.#setUp(true);
        break;
      case 'handshake:error:protocol':
      case 'handshake:error:auth':
      case 'handshake:error:other':
        this.#onHandshakeError(event.error).catch(this.#options.onError);
        break;
      case 'disconnect':
        this.#setUp(false);
        break;
      default:
    }
  }

  #setUp(up: boolean): void {
    if (up === this.up) return;
    this.up = up;
    this.#options.onStateChange(up);
  }

  /** To where the host is now, if it came back elsewhere. */
  async #redialIfHostMoved(): Promise<void> {
    const { socket } = this;
    const { hosts, endpoint } = this.#options;
    const hasMoved = socket !== null && (await hosts.hasMoved(socket, endpoint));
    if (hasMoved && socket === this.socket && !this.up) this.redial();
  }

  /** What answers there does not take these keys, or none: maybe it takes others. */
  async #onHandshakeError(error: HandshakeError): Promise<void> {
    const { strategy, onConnectFailure } = this.#options;
    if (strategy === null) return;
    // ZeroMQ would go on by itself, and with the same keys
    this.#disconnect();
    const delayMs = await strategy.onRejected(error, performance.now() - this.#connectedAtMs);
    if (this.#isClosed) return;
    if (this.socket === null) this.redial(delayMs);
    onConnectFailure?.();
  }
}
