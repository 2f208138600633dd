import { setTimeout as pause } from 'node:timers/promises';
import { type Context, XPublisher } from 'zeromq';
import type { Authenticator } from './authenticator.ts';
import { ListenError, listenAt } from './listen.ts';
import type { NodeEndpoints } from './network.ts';
import { receiveMessages } from './receive.ts';
import { EVENT_PORT_OPTIONS } from './sockets.ts';
import { Subscriptions } from './subscriptions.ts';

/** When to listen again where that was not possible, in ms. */
const RETRY_MS = 100;

/** Where events are published, for whoever has subscribed. */
export class EventPort {
  readonly #open: () => void;
  readonly #onError: (error: unknown) => void;
  #socket!: XPublisher;
  #closeSocket!: () => Promise<void>;
  /** What anybody wants to hear. */
  subscriptions!: Subscriptions;
  #isClosed = false;
  #restarting = Promise.resolve();

  /**
   * @param failed the socket cannot be read: a bug.
   * @throws {TransportError} if it cannot be bound.
   */
  constructor(
    context: Context,
    self: NodeEndpoints,
    onError: (error: unknown) => void,
    authenticator: Authenticator | null,
  ) {
    this.#onError = onError;
    this.#open = () => {
      const opened = listenAt(
        XPublisher,
        context,
        EVENT_PORT_OPTIONS,
        self,
        'events',
        authenticator,
      );
      [this.#socket, this.#closeSocket] = opened;
      this.subscriptions = new Subscriptions();
      this.#read(this.#socket).catch(onError);
    };
    this.#open();
  }

  /**
   * Ends the connections of all subscribers, which ZeroMQ cannot do for one of them. Whoever still may comes
   * back at once, and catches up.
   */
  disconnectAll(): void {
    this.#restarting = this.#restarting.then(() => this.#reopen()).catch(this.#onError);
  }

  async #reopen(): Promise<void> {
    if (this.#isClosed) return;
    this.#socket.linger = 0;
    for (await this.#closeSocket(); !this.#isClosed; await pause(RETRY_MS)) {
      try {
        return this.#open();
      } catch (error) {
        // somebody else has the port, who may have been given it for a connection just now
        if (!(error instanceof ListenError)) throw error;
      }
    }
  }

  publish(topic: string, body: Uint8Array): void {
    if (this.#socket.closed) return;
    // an XPUB takes every message; it can only refuse while the process is ending
    this.#socket.send([topic, body]).catch(() => {});
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#closeSocket();
    await this.#restarting;
  }

  /** Subscriptions come as messages of one frame; others are of somebody who plays with an XSUB. */
  async #read(socket: XPublisher): Promise<void> {
    const received = receiveMessages(socket, ([message, ...more]) =>
      message && more.length === 0 ? message : null,
    );
    for await (const message of received) this.subscriptions.handleMessage(message);
  }
}
