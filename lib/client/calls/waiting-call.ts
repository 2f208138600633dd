import type { Raw } from '../../protocol/msgpack/raw.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../common/error.ts';
import { ABORTED_MESSAGE, type RequestOptions } from '../common/request.ts';
import type { PendingLimits } from '../requests/pending-limits.ts';
import { BlockedTime, CallClock } from '../time/blocked-time.ts';
import type { ClientClock } from '../time/clock.ts';
import { startWait } from '../time/wait.ts';

const ABORTED = clientErrorReply('ABORTED', ABORTED_MESSAGE);

export type CallKind = {
  readonly op: string;
  /** Names the value in an error, such as `the job`. */
  readonly subject: string;
  /** The time after its timeout for which a call that was sent still waits for a definite outcome. */
  readonly sentGraceMs: number;
};

/** A call whose value is published in a batch with others, and that has no result yet. */
export class WaitingCall<Result> {
  readonly value: Raw;
  readonly bytes: number;
  readonly createdAtMs: number;
  readonly callClock: CallClock;
  /** If it is set, the call has a timer of its own. Otherwise its sender enforces the default. */
  readonly timeoutMs: number | undefined;
  readonly result: Promise<Result>;
  /** Whether a node may have published the value. */
  isSent = false;
  isSettled = false;
  readonly #kind: CallKind;
  readonly #limits: PendingLimits;
  #resolve!: (result: Result) => void;
  #reject!: (reason: unknown) => void;
  #cancelGrace: (() => void) | undefined;
  #stopWait: (() => void) | undefined;

  /** @throws {RaftmqError} With code `TOO_MANY_PENDING`. */
  constructor(
    kind: CallKind,
    value: Raw,
    { timeoutMs, signal }: RequestOptions,
    limits: PendingLimits,
    clock: ClientClock,
    extraBytes = 0,
  ) {
    const bytes = value.bytes.length + extraBytes;
    this.value = value;
    this.bytes = bytes;
    this.timeoutMs = timeoutMs ?? undefined;
    this.createdAtMs = clock.now();
    this.callClock = new CallClock(BlockedTime.of(clock), this.createdAtMs);
    this.#kind = kind;
    this.#limits = limits;
    limits.check(kind.op, bytes);
    limits.update(bytes, 1);
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    if (!timeoutMs && !signal) return;
    this.#stopWait = startWait(clock, { timeoutMs, signal, isUnsent: () => !this.isSent }, (end) =>
      end === 'TIMEOUT' ? this.#onTimeout(clock) : this.fail(ABORTED),
    );
  }

  resolve(result: Result): void {
    if (this.#settle()) this.#resolve(result);
  }

  reject(reason: unknown): void {
    if (this.#settle()) this.#reject(reason);
  }

  /** Rejects the call, with the outcome of all its attempts instead of that in `reply`. */
  fail(reply: ClientErrorReply): void {
    const outcome = this.isSent ? 'unknown' : 'rejected';
    if (this.#settle()) this.#reject(new RaftmqError(this.#kind.op, { ...reply, outcome }));
  }

  #onTimeout(clock: ClientClock): void {
    const { subject, sentGraceMs } = this.#kind;
    const message = `${subject} was not published within ${this.timeoutMs} ms`;
    const fail = (): void => this.fail(clientErrorReply('TIMEOUT', message));
    if (this.isSent && sentGraceMs > 0) this.#cancelGrace = clock.after(sentGraceMs, fail);
    else fail();
  }

  #settle(): boolean {
    if (this.isSettled) return false;
    this.isSettled = true;
    this.#limits.update(this.bytes, -1);
    this.#cancelGrace?.();
    this.#stopWait?.();
    return true;
  }
}
