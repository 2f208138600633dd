import type { Dealer, Event, EventType, Subscriber } from 'zeromq';
import type { Hosts } from '../util/hosts.ts';
import { uninterrupted } from '../util/retry-eintr.ts';
import { messages, type Source } from './receive.ts';

/** How long a connection may take from TCP to the end of the handshake, in ms. */
export const HANDSHAKE_MS = 3000;

/**
 * When to give up on a connection that has got so far and goes no further, in ms. ZeroMQ connects
 * again by itself after most failures, and says so at once. After some it never does: what answers
 * there does not speak ZMTP, or has the wrong kind of socket, or sent garbage later on. Whoever
 * that was may be gone tomorrow, so we dial again.
 */
const PATIENCE_MS: Partial<Record<EventType, number>> = {
  connect: HANDSHAKE_MS + 1000,
  disconnect: 1000,
};

/** When to try again if the process may open no more files, in ms. */
const NO_FILES_MS = 100;

/** Why a handshake failed, as ZeroMQ has it: `status` is an answer of whoever listens. */
export type HandshakeError = { readonly code?: string; readonly status?: number };

/** The keys with which one endpoint is dialled. */
export type Approach = {
  /** They were taken. */
  welcomed(): void;
  /** They were not. @returns when to dial again, in ms, with the keys as they are then. */
  failed(error: HandshakeError, tookMs: number): number | Promise<number>;
  /** @returns true if they do not count any more, and others are to be used. */
  review?(): boolean;
};

export type DialOptions<S> = {
  readonly endpoint: string;
  readonly hosts: Hosts;
  /** Null without keys. */
  readonly approach: Approach | null;
  /** A new socket with its options, not connected. */
  readonly make: () => S;
  /** The connection was made, or lost. */
  readonly told: (up: boolean) => void;
  /** Left out, nothing is received. */
  readonly heard?: (frames: Buffer[]) => void;
  /** Nobody was reached, or nobody let us in. It is tried again. */
  readonly missed?: () => void;
  /** Something went wrong that has no explanation: a bug. */
  readonly failed: (reason: unknown) => void;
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
  trouble: string | null = null;
  readonly #options: DialOptions<S>;
  /** Until ZeroMQ's own thread has let go of each socket. */
  #ending: Promise<void> = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;
  /** When the system had made the connection: the handshake comes after it. */
  #reachedAtMs = 0;
  #isClosed = false;

  constructor(options: DialOptions<S>) {
    this.#options = options;
    this.#open();
  }

  /** Hangs up, which is told, and dials again with another socket. */
  redial(afterMs = 0): void {
    if (this.#isClosed) return;
    this.#hangUp();
    this.#tell(false);
    if (afterMs === 0) this.#open();
    else this.#timer = setTimeout(() => this.#open(), afterMs);
  }

  /** Other keys may count: dials again if this connection was made with some that do not any more. */
  review(): void {
    if (this.#options.approach?.review?.()) this.redial();
  }

  /** Resolves when ZeroMQ's own thread has let go of it: a thread that ends before aborts the process. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.up = false;
    this.#hangUp();
    await this.#ending;
  }

  #hangUp(): void {
    clearTimeout(this.#timer);
    this.socket?.close();
    this.socket = null;
  }

  #open(): void {
    const { endpoint, hosts, make, heard, failed } = this.#options;
    let socket: S | null = null;
    try {
      const made = make();
      socket = made;
      const events = uninterrupted(() => made.events);
      this.#ending = Promise.all([
        this.#ending,
        this.#read<Event>(made, events, (event) => this.#onEvent(event)),
        heard && this.#read<Buffer[]>(made, made, heard),
      ]).then(() => {});
      hosts.connect(made, endpoint);
      this.socket = made;
      this.trouble = null;
    } catch (reason) {
      socket?.close();
      const { code, message } = reason as NodeJS.ErrnoException;
      this.trouble = `no socket could be opened: ${message}`;
      // others may be closed soon
      if (code !== 'EMFILE') failed(reason);
      this.redial(NO_FILES_MS);
    }
  }

  /** Ends when the socket is closed. */
  async #read<T>(socket: S, source: Source<T>, take: (item: T) => void): Promise<void> {
    const { failed } = this.#options;
    try {
      for await (const item of messages(source, (one) => one)) {
        if (socket !== this.socket) continue;
        try {
          take(item);
        } catch (reason) {
          failed(reason);
        }
      }
    } catch (reason) {
      failed(reason);
      if (socket === this.socket) this.redial(NO_FILES_MS);
    }
  }

  #onEvent(event: Event): void {
    clearTimeout(this.#timer);
    const patienceMs = PATIENCE_MS[event.type];
    if (patienceMs) this.#timer = setTimeout(() => this.redial(), patienceMs);
    switch (event.type) {
      case 'connect':
        this.#reachedAtMs = performance.now();
        break;
      case 'connect:retry':
        this.#options.missed?.();
        void this.#follow();
        break;
      case 'handshake':
        this.#options.approach?.welcomed();
        this.#tell(true);
        break;
      case 'handshake:error:protocol':
      case 'handshake:error:auth':
      case 'handshake:error:other':
        this.#learn(event.error).catch(this.#options.failed);
        break;
      case 'disconnect':
        this.#tell(false);
        break;
      default:
    }
  }

  #tell(up: boolean): void {
    if (up === this.up) return;
    this.up = up;
    this.#options.told(up);
  }

  /** To where the host is now, if it came back elsewhere. */
  async #follow(): Promise<void> {
    const { socket } = this;
    const { hosts, endpoint } = this.#options;
    const hasMoved = socket !== null && (await hosts.hasMoved(socket, endpoint));
    if (hasMoved && socket === this.socket && !this.up) this.redial();
  }

  /** What answers there does not take these keys, or none: maybe it takes others. */
  async #learn(error: HandshakeError): Promise<void> {
    const { approach, missed } = this.#options;
    if (approach === null) return;
    // ZeroMQ would go on by itself, and with the same keys
    this.#hangUp();
    const againMs = await approach.failed(error, performance.now() - this.#reachedAtMs);
    if (this.#isClosed) return;
    if (this.socket === null) this.redial(againMs);
    missed?.();
  }
}
