import { CHANNEL_SEND } from '../../protocol/channels.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import { onAbort } from '../abort.ts';
import type { ClientClock } from '../clock.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../error.ts';
import { ABORTED_MESSAGE, type RequestOptions } from '../request.ts';
import type { PendingLimits } from '../requests/pending-limits.ts';

/** A call of `send` that has no result yet. */
export class OutgoingMessage {
  readonly value: Raw;
  readonly createdAtMs: number;
  /** If it is set, the message has a timer of its own. Otherwise the sender enforces the default. */
  readonly timeoutMs: number | undefined;
  readonly result: Promise<void>;
  /** Whether a node may have published the message. It must then keep its number. */
  isInDoubt = false;
  isSettled = false;
  readonly #limits: PendingLimits;
  #resolve!: () => void;
  #reject!: (reason: unknown) => void;
  #cancelTimer: (() => void) | undefined;
  #stopListening: (() => void) | undefined;

  /** @throws {RaftmqError} With code `TOO_MANY_PENDING`. */
  constructor(
    value: Raw,
    { timeoutMs, signal }: RequestOptions,
    limits: PendingLimits,
    clock: ClientClock,
  ) {
    this.value = value;
    this.timeoutMs = timeoutMs ?? undefined;
    this.createdAtMs = clock.now();
    this.#limits = limits;
    limits.check(CHANNEL_SEND, value.bytes.length);
    limits.update(value.bytes.length, 1);
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    if (timeoutMs) {
      const message = `the message was not published within ${timeoutMs} ms`;
      this.#cancelTimer = clock.after(timeoutMs, () =>
        this.fail(clientErrorReply('TIMEOUT', message)),
      );
    }
    if (signal?.aborted) this.fail(ABORTED);
    else if (signal) this.#stopListening = onAbort(signal, () => this.fail(ABORTED));
  }

  resolve(): void {
    if (this.#settle()) this.#resolve();
  }

  /** Rejects the call, with the outcome of all its attempts instead of that in `reply`. */
  fail(reply: ClientErrorReply): void {
    const outcome = this.isInDoubt ? 'unknown' : 'rejected';
    if (this.#settle()) this.#reject(new RaftmqError(CHANNEL_SEND, { ...reply, outcome }));
  }

  #settle(): boolean {
    if (this.isSettled) return false;
    this.isSettled = true;
    this.#limits.update(this.value.bytes.length, -1);
    this.#cancelTimer?.();
    this.#stopListening?.();
    return true;
  }
}

const ABORTED = clientErrorReply('ABORTED', ABORTED_MESSAGE);
