import { setTimeout as pause } from 'node:timers/promises';
import { type Context, XPublisher } from 'zeromq';
import type { Access } from './authenticator.ts';
import { ListenError, listenAt } from './listen.ts';
import type { Addresses } from './network.ts';
import { messages } from './receive.ts';
import { EVENT_PORT } from './sockets.ts';
import { Subscriptions } from './subscriptions.ts';

/** When to listen again where that was not possible, in ms. */
const AGAIN_MS = 100;

/** Where events are published, for whoever has subscribed. */
export class EventPort {
  readonly #open: () => void;
  readonly #failed: (reason: unknown) => void;
  #socket!: XPublisher;
  #end!: () => Promise<void>;
  /** What anybody wants to hear. */
  subscriptions!: Subscriptions;
  #isClosed = false;
  #renewing = Promise.resolve();

  /**
   * @param failed the socket cannot be read: a bug.
   * @throws {TransportError} if it cannot be bound.
   */
  constructor(
    context: Context,
    self: Addresses,
    failed: (reason: unknown) => void,
    access: Access | null,
  ) {
    this.#failed = failed;
    this.#open = () => {
      const opened = listenAt(XPublisher, context, EVENT_PORT, self, 'events', access);
      [this.#socket, this.#end] = opened;
      this.subscriptions = new Subscriptions();
      this.#read(this.#socket).catch(failed);
    };
    this.#open();
  }

  /**
   * Ends the connections of all subscribers, which ZeroMQ cannot do for one of them. Whoever still may comes
   * back at once, and catches up.
   */
  renew(): void {
    this.#renewing = this.#renewing.then(() => this.#reopen()).catch(this.#failed);
  }

  async #reopen(): Promise<void> {
    if (this.#isClosed) return;
    this.#socket.linger = 0;
    for (await this.#end(); !this.#isClosed; await pause(AGAIN_MS)) {
      try {
        return this.#open();
      } catch (reason) {
        // somebody else has the port, who may have been given it for a connection just now
        if (!(reason instanceof ListenError)) throw reason;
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
    await this.#end();
    await this.#renewing;
  }

  /** Subscriptions come as messages of one frame; others are of somebody who plays with an XSUB. */
  async #read(socket: XPublisher): Promise<void> {
    const told = messages(socket, ([message, ...more]) =>
      message && more.length === 0 ? message : null,
    );
    for await (const message of told) this.subscriptions.take(message);
  }
}
