import { clientErrorReply } from '../client/common/error.ts';
import type { RequestOutcome } from '../protocol/client/request.ts';
import type { Token } from './access/tokens.ts';
import { HttpError } from './errors.ts';
import type { Responder } from './responder.ts';

/** Every request may hold this much, so that small ones succeed while large ones fill the capacity. */
const RESERVED_BYTES = 8 << 10;

/** An authenticated request in flight, with its part of the token's capacity. */
export class Call {
  readonly token: Token;
  readonly responder: Responder;
  /**
   * Why the call must stop waiting: the caller has hung up, the token is gone, or the gateway is
   * stopping. An operation that was sent to the cluster continues, so that its outcome is known.
   */
  interruption: Error | null = null;
  /** Ends the current wait. An `AbortSignal` would be a large part of the cost of a small request. */
  onInterrupt: ((reason: Error) => void) | null = null;
  #heldBytes = 0;

  constructor(token: Token, responder: Responder) {
    this.token = token;
    this.responder = responder;
    token.usage.add('requests', 1);
  }

  get isSmall(): boolean {
    return this.#heldBytes <= RESERVED_BYTES;
  }

  interrupt(reason: Error): void {
    if (this.interruption !== null) return;
    this.interruption = reason;
    this.onInterrupt?.(reason);
  }

  throwIfInterrupted(): void {
    if (this.interruption !== null) throw this.interruption;
  }

  /** Waits for `promise`, or forever without one. It rejects as soon as the call is interrupted. */
  waitFor<T = never>(promise?: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      promise?.then(resolve, reject);
      this.onInterrupt = reject;
      this.throwIfInterrupted();
    });
  }

  /** Counts buffered bytes until they are released or the call ends. Returns false if they do not fit. */
  tryHold(bytes: number): boolean {
    const { usage } = this.token;
    if (this.#heldBytes + bytes > RESERVED_BYTES && !usage.hasRoom('bytes')) return false;
    this.#heldBytes += bytes;
    usage.add('bytes', bytes);
    return true;
  }

  release(): void {
    this.token.usage.add('bytes', -this.#heldBytes);
    this.#heldBytes = 0;
  }

  /** @param outcome The outcome to report if there is no room for the reply. */
  reply(json: string, outcome: RequestOutcome): void {
    this.release();
    if (!this.tryHold(Buffer.byteLength(json))) throw createBufferError(outcome);
    this.responder.send(200, json);
  }

  end(): void {
    this.release();
    this.token.usage.add('requests', -1);
  }
}

export function createBufferError(outcome: RequestOutcome): HttpError {
  const message =
    'the gateway holds too many large bodies and unread replies; read your replies, and send fewer large requests at once';
  return new HttpError(clientErrorReply('BUSY', message, outcome));
}
