import { monotonicNow, setImmediate, setTimeout } from '../util/real-timers.ts';
import type { Token } from './access/tokens.ts';
import type { Call } from './call.ts';

/** The size of the bodies after which parsing pauses. */
const BATCH_BYTES = 256 << 10;
/**
 * The length of that pause, as a part of the time that the batch took. One turn of the event loop
 * is not enough, because a request needs several, and Node.js accepts one connection in each.
 */
const PAUSE_SHARE = 1 / 4;

type Waiter = { readonly body: Buffer; readonly resolve: (body: Buffer) => void };

/**
 * Lets large bodies be parsed in batches, and alternates between tokens. The bodies of one token can
 * take seconds to parse, and a renewal must not wait for all of them.
 */
export class ParseQueue {
  /** The token whose body is next comes first. No list is empty. */
  readonly #waiters = new Map<Token, Waiter[]>();
  #isScheduled = false;

  /** Resolves with the body when it may be parsed. */
  admit(call: Call, body: Buffer): Buffer | Promise<Buffer> {
    // A pipelined request has no socket yet, and must not overtake the one before it.
    if (call.isSmall && call.responder.response.socket !== null) return body;
    if (!this.#isScheduled) setImmediate(() => this.#runBatch());
    this.#isScheduled = true;
    const waiters = this.#waiters.getOrInsert(call.token, []);
    return new Promise((resolve) => waiters.push({ body, resolve }));
  }

  #runBatch(): void {
    let bytes = 0;
    // The loop also visits the tokens that it moves to the end.
    for (const [token, waiters] of this.#waiters) {
      const { body, resolve } = waiters.shift() as Waiter;
      this.#waiters.delete(token);
      if (waiters.length > 0) this.#waiters.set(token, waiters);
      resolve(body);
      bytes += body.length;
      if (bytes >= BATCH_BYTES) return this.#pauseAfterBatch();
    }
    this.#isScheduled = false;
  }

  /** The callers parse their bodies in microtasks, which run before the next immediate. */
  #pauseAfterBatch(): void {
    const startMs = monotonicNow();
    setImmediate(() =>
      setTimeout(() => this.#runBatch(), (monotonicNow() - startMs) * PAUSE_SHARE),
    );
  }
}
