import { setTimeout as sleep } from 'node:timers/promises';
import { type Context, XPublisher } from 'zeromq';
import type { Authenticator } from './authenticator.ts';
import { ListenError, listenAt } from './listen.ts';
import type { NodeEndpoints } from './network.ts';
import { receiveMessages } from './receive.ts';
import { EVENT_PORT_OPTIONS } from './sockets.ts';
import { Subscriptions } from './subscriptions.ts';

/** The delay between attempts to bind the port again. */
const RETRY_MS = 100;

/** The XPUB socket on which a node publishes heartbeats and events. */
export class EventPort {
  readonly #open: () => void;
  readonly #onError: (error: unknown) => void;
  #socket!: XPublisher;
  #closeSocket!: () => Promise<void>;
  subscriptions!: Subscriptions;
  #isClosed = false;
  #reopening = Promise.resolve();

  /**
   * @param onError called if reading the socket fails, which indicates a bug.
   * @throws {TransportError} if the port cannot be bound.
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
   * Disconnects all subscribers by reopening the port, because ZeroMQ cannot disconnect a single
   * one. Subscribers that are still authorized reconnect immediately and catch up.
   */
  disconnectAll(): void {
    this.#reopening = this.#reopening.then(() => this.#reopen()).catch(this.#onError);
  }

  async #reopen(): Promise<void> {
    if (this.#isClosed) return;
    this.#socket.linger = 0;
    await this.#closeSocket();
    while (!this.#isClosed) {
      try {
        return this.#open();
      } catch (error) {
        // The kernel may have assigned the freed port to an outgoing connection, so retry.
        if (!(error instanceof ListenError)) throw error;
      }
      await sleep(RETRY_MS);
    }
  }

  publish(topic: string, body: Uint8Array): void {
    if (this.#socket.closed) return;
    // An XPUB never rejects a message, so `send` can fail only while the process exits.
    this.#socket.send([topic, body]).catch(() => {});
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#closeSocket();
    await this.#reopening;
  }

  /**
   * Reads subscriptions, which have one frame. Other messages come from an XSUB and are ignored.
   */
  async #read(socket: XPublisher): Promise<void> {
    const received = receiveMessages(socket, ([message, ...extraFrames]) =>
      message && extraFrames.length === 0 ? message : null,
    );
    for await (const message of received) this.subscriptions.handleMessage(message);
  }
}
