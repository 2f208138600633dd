import { randomBytes } from 'node:crypto';
import { type Context, Pair } from 'zeromq';
import { newKeyPair } from '../auth/curve.ts';
import { closed } from './listen.ts';
import { messages } from './receive.ts';
import { make } from './sockets.ts';

/**
 * Calls back once ZeroMQ's own thread has finished what it was doing: a message goes through it and comes
 * back. An answer about a connection that overtakes what the client says of itself is overruled by that
 * (libzmq 4.3.5); one that is given after the barrier never is. The context has one such thread.
 */
export class Barrier {
  readonly #heard: Pair;
  readonly #told: Pair;
  #waiting: (() => void)[] = [];
  #next: (() => void)[] = [];

  constructor(context: Context) {
    const [listener, caller] = [newKeyPair(), newKeyPair()];
    // whoever else finds the way here has not the key
    this.#heard = make(Pair, context, {
      linger: 0,
      curveServer: true,
      curveSecretKey: listener.secretKey,
      zapEnforceDomain: true,
    });
    this.#told = make(Pair, context, {
      linger: 0,
      sendTimeout: 0,
      curveServerKey: listener.publicKey,
      curvePublicKey: caller.publicKey,
      curveSecretKey: caller.secretKey,
    });
    const isLinux = process.platform === 'linux';
    this.#heard.bindSync(
      isLinux ? `ipc://@raftmq-${randomBytes(16).toString('hex')}` : 'tcp://127.0.0.1:*',
    );
    this.#told.connect(this.#heard.lastEndpoint ?? '');
    void this.#serve();
  }

  /** Calls `task` when all has been done that ZeroMQ's thread was at by now. */
  passed(task: () => void): void {
    this.#next.push(task);
    if (this.#waiting.length === 0) this.#send();
  }

  async close(): Promise<void> {
    await Promise.all([closed(this.#told), closed(this.#heard)]);
  }

  #send(): void {
    this.#waiting = this.#next;
    this.#next = [];
    if (!this.#told.closed) this.#told.send('').catch(() => {});
  }

  async #serve(): Promise<void> {
    for await (const _ of messages(this.#heard, (message) => message)) {
      for (const task of this.#waiting.splice(0)) task();
      if (this.#next.length > 0) this.#send();
    }
  }
}
