import { randomBytes } from 'node:crypto';
import { type Context, Pair } from 'zeromq';
import { generateKeyPair } from '../auth/curve.ts';
import { closeSocket } from './listen.ts';
import { receiveMessages } from './receive.ts';
import { createSocket } from './sockets.ts';

/**
 * Waits until ZeroMQ's I/O thread has finished its current work, by sending a message through it. A
 * context has exactly one I/O thread.
 *
 * In libzmq 4.3.5, if a ZAP reply arrives before the client's metadata has been processed, the
 * routing ID that the client claims overrides the one in the reply. A reply sent after the barrier
 * is never overridden.
 */
export class IoThreadBarrier {
  readonly #receiver: Pair;
  readonly #sender: Pair;
  /** The tasks that run when the message in flight arrives. */
  #currentTasks: (() => void)[] = [];
  /** The tasks that were added after the message in flight was sent. They wait for the next one. */
  #nextTasks: (() => void)[] = [];

  constructor(context: Context) {
    const [receiverKeys, senderKeys] = [generateKeyPair(), generateKeyPair()];
    // CURVE keeps out other processes that discover the endpoint.
    this.#receiver = createSocket(Pair, context, {
      linger: 0,
      curveServer: true,
      curveSecretKey: receiverKeys.secretKey,
      zapEnforceDomain: true,
    });
    this.#sender = createSocket(Pair, context, {
      linger: 0,
      sendTimeout: 0,
      curveServerKey: receiverKeys.publicKey,
      curvePublicKey: senderKeys.publicKey,
      curveSecretKey: senderKeys.secretKey,
    });
    const isLinux = process.platform === 'linux';
    this.#receiver.bindSync(
      isLinux ? `ipc://@raftmq-${randomBytes(16).toString('hex')}` : 'tcp://127.0.0.1:*',
    );
    this.#sender.connect(this.#receiver.lastEndpoint ?? '');
    void this.#serve();
  }

  /** Calls `task` after the I/O thread has finished the work that is now in progress. */
  runAfter(task: () => void): void {
    this.#nextTasks.push(task);
    if (this.#currentTasks.length === 0) this.#send();
  }

  async close(): Promise<void> {
    await Promise.all([closeSocket(this.#sender), closeSocket(this.#receiver)]);
  }

  #send(): void {
    this.#currentTasks = this.#nextTasks;
    this.#nextTasks = [];
    if (!this.#sender.closed) this.#sender.send('').catch(() => {});
  }

  async #serve(): Promise<void> {
    for await (const _ of receiveMessages(this.#receiver, (message) => message)) {
      for (const task of this.#currentTasks.splice(0)) task();
      if (this.#nextTasks.length > 0) this.#send();
    }
  }
}
