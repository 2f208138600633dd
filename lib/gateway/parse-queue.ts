import { setImmediate } from '../util/real-timers.ts';
import type { Token } from './access/tokens.ts';
import type { Call } from './call.ts';

/** The size of the bodies after which the event loop reads from its connections again. */
const TURN_BYTES = 256 << 10;

type Waiter = { readonly body: Buffer; readonly resolve: (body: Buffer) => void };

/**
 * Spreads the parsing of large bodies over turns of the event loop, and alternates between tokens.
 * The bodies of one token can take seconds to parse, and a renewal must not wait for all of them.
 */
export class ParseQueue {
  /** The token whose body is next comes first. No list is empty. */
  readonly #waiters = new Map<Token, Waiter[]>();

  /** Resolves with the body when it may be parsed. */
  admit(call: Call, body: Buffer): Buffer | Promise<Buffer> {
    // A pipelined request has no socket yet, and must not overtake the one before it.
    if (call.isSmall && call.responder.response.socket !== null) return body;
    if (this.#waiters.size === 0) setImmediate(() => this.#runTurn());
    const waiters = this.#waiters.get(call.token) ?? [];
    this.#waiters.set(call.token, waiters);
    return new Promise((resolve) => waiters.push({ body, resolve }));
  }

  #runTurn(): void {
    let remaining = TURN_BYTES;
    // The loop also visits the tokens that it moves to the end.
    for (const [token, waiters] of this.#waiters) {
      if (remaining <= 0) return void setImmediate(() => this.#runTurn());
      const { body, resolve } = waiters.shift() as Waiter;
      this.#waiters.delete(token);
      if (waiters.length > 0) this.#waiters.set(token, waiters);
      remaining -= body.length;
      resolve(body);
    }
  }
}
