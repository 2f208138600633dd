import type { Raw } from '../../protocol/msgpack/raw.ts';
import { onAbort } from '../abort.ts';
import type { ClientClock } from '../clock.ts';
import { clientErrorReply, RaftmqError } from '../error.ts';
import { ABORTED_MESSAGE, type RequestOptions } from '../request.ts';
import type { PendingLimits } from '../requests/pending-limits.ts';
import type { CallGroup } from './key-order.ts';
import type { JobArguments } from './options.ts';
import type { PublishResult } from './types.ts';

/** The time after its timeout for which a job that was sent still waits for a definite outcome. */
const SENT_GRACE_MS = 300;

/** A call of `publish` that has no result yet. */
export class OutgoingJob {
  readonly value: Raw;
  readonly args: JobArguments;
  /** Whether the job has a key, so that it needs a `queue.publish` of its own, and may add nothing. */
  readonly hasKey: boolean;
  readonly timeoutMs: number | undefined;
  readonly bytes: number;
  readonly createdAtMs: number;
  readonly result: Promise<PublishResult>;
  /** The job's place among the calls for its `key`. */
  group: CallGroup | null = null;
  isSent = false;
  isSettled = false;
  readonly #limits: PendingLimits;
  #resolve!: (result: PublishResult) => void;
  #reject!: (reason: unknown) => void;
  #cancelTimer: (() => void) | undefined;
  #stopListening: (() => void) | undefined;

  /** @throws {RaftmqError} With code `TOO_MANY_PENDING`. */
  constructor(
    value: Raw,
    args: JobArguments,
    { timeoutMs, signal }: RequestOptions,
    limits: PendingLimits,
    clock: ClientClock,
  ) {
    this.args = args;
    this.value = value;
    this.hasKey = args.once !== undefined || args.unique !== undefined || args.key !== undefined;
    this.timeoutMs = timeoutMs ?? undefined;
    this.bytes = value.bytes.length + (this.hasKey ? measureTexts(args) : 0);
    this.createdAtMs = clock.now();
    this.#limits = limits;
    limits.check('queue.publish', this.bytes);
    limits.update(this.bytes, 1);
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    if (timeoutMs) this.#cancelTimer = clock.after(timeoutMs, () => this.#onTimeout(clock));
    const abort = (): void => this.#cancel('ABORTED', ABORTED_MESSAGE);
    if (signal?.aborted) abort();
    else if (signal) this.#stopListening = onAbort(signal, abort);
  }

  /** Returns whether both jobs can be values of one `queue.publish`. */
  canShareStep({ hasKey, args }: OutgoingJob): boolean {
    if (hasKey || this.hasKey) return false;
    const { delay, at, priority, maxAttempts } = this.args;
    const hasSameTime = delay === args.delay && at === args.at;
    return hasSameTime && priority === args.priority && maxAttempts === args.maxAttempts;
  }

  resolve(id: number, added: boolean): void {
    if (this.#settle()) this.#resolve({ id, added });
  }

  reject(reason: unknown): void {
    if (this.#settle()) this.#reject(reason);
  }

  #onTimeout(clock: ClientClock): void {
    const message = `the job was not published within ${this.timeoutMs} ms`;
    if (!this.isSent) return this.#cancel('TIMEOUT', message);
    this.#cancelTimer = clock.after(SENT_GRACE_MS, () => this.#cancel('TIMEOUT', message));
  }

  #cancel(code: 'ABORTED' | 'TIMEOUT', message: string): void {
    const reply = clientErrorReply(code, message, this.isSent ? 'unknown' : 'rejected');
    this.reject(new RaftmqError('queue.publish', reply));
  }

  #settle(): boolean {
    if (this.isSettled) return false;
    this.isSettled = true;
    this.#limits.update(this.bytes, -1);
    this.#cancelTimer?.();
    this.#stopListening?.();
    return true;
  }
}

function measureTexts({ once = '', unique = '', key = '', repeat }: JobArguments): number {
  const cron = repeat && 'cron' in repeat ? `${repeat.cron}${repeat.timeZone ?? ''}` : '';
  return Buffer.byteLength(`${once}${unique}${key}${cron}`);
}
