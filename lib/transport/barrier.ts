import { randomBytes } from 'node:crypto';
import { type Context, Pair } from 'zeromq';
import { generateKeyPair } from '../auth/curve.ts';
import { closeSocket } from './listen.ts';
import { receiveMessages } from './receive.ts';
import { createSocket } from './sockets.ts';

/**
 * Calls back once ZeroMQ's own thread has finished what it was doing: a message goes through it and comes
 * back. An answer about a connection that overtakes what the client says of itself is overruled by that
 * (libzmq 4.3.5); one that is given after the barrier never is. The context has one such thread.
 */
export class IoThreadBarrier {
  readonly #receiver: Pair;
  readonly #sender: Pair;
  #waiting: (() => void)[] = [];
  #next: (() => void)[] = [];

  constructor(context: Context) {
    const [listener, caller] = [generateKeyPair(), generateKeyPair()];
    // whoever else finds the way here has not the key
    this.#receiver = createSocket(Pair, context, {
      linger: 0,
      curveServer: true,
      curveSecretKey: listener.secretKey,
      zapEnforceDomain: true,
    });
    this.#sender = createSocket(Pair, context, {
      linger: 0,
      sendTimeout: 0,
      curveServerKey: listener.publicKey,
      curvePublicKey: caller.publicKey,
      curveSecretKey: caller.secretKey,
    });
    const isLinux = process.platform === 'linux';
    this.#receiver.bindSync(
      isLinux ? `ipc://@raftmq-${randomBytes(16).toString('hex')}` : 'tcp://127.0.0.1:*',
    );
    this.#sender.connect(this.#receiver.lastEndpoint ?? '');
    void this.#serve();
  }

  /** Calls `task` when all has been done that ZeroMQ's thread was at by now. */
  afterPass(task: () => void): void {
    this.#next.push(task);
    if (this.#waiting.length === 0) this.#send();
  }

  async close(): Promise<void> {
    await Promise.all([closeSocket(this.#sender), closeSocket(this.#receiver)]);
  }

  #send(): void {
    this.#waiting = this.#next;
    this.#next = [];
    if (!this.#sender.closed) this.#sender.send('').catch(() => {});
  }

  async #serve(): Promise<void> {
    for await (const _ of receiveMessages(this.#receiver, (message) => message)) {
      for (const task of this.#waiting.splice(0)) task();
      if (this.#next.length > 0) this.#send();
    }
  }
}
