import {
  decodeRequest,
  type ErrorReply,
  errorReply,
  isInvalid,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import { unpackMap } from '../protocol/msgpack/decode.ts';
import { readUint } from '../protocol/msgpack/scan.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import { CLOCK_STEP_MS, decodeClock } from '../raft/log-clock.ts';
import { decodeConfiguration } from '../raft/membership/codec.ts';
import type { Index } from '../raft/types.ts';
import { describeException } from '../util/describe-exception.ts';
import { describeValue } from '../util/describe-value.ts';
import { IdentityError } from '../util/errors.ts';
import type { Logger } from '../util/logger.ts';
import { combine, hashNumber } from './codec/digest.ts';
import { Deduplication } from './deduplication.ts';
import type { AnyMachine, Context } from './definition.ts';
import { decodeInitialState } from './initial-state.ts';
import {
  encodeRejection,
  encodeResult,
  type Fields,
  type Outcome,
  type SummedOutcome,
  toInput,
  toReply,
} from './messages.ts';
import { Rejection } from './rejection.ts';
import { advanceTo, type Bookkeeping, restartSum, type StoredOutcome } from './replicated.ts';
import { requireSynchronous } from './synchronous.ts';
import { TimerQueue } from './timers.ts';
import { runUpgrade } from './upgrade.ts';

/**
 * The number of timers that one clock entry fires, which keeps the event loop responsive. If more
 * are due, the leader appends another entry at once. Replay depends on it, so it cannot change.
 */
const TIMERS_PER_ENTRY = 32;

/** Every node encodes each result, also during a replay, so a larger one is worth a warning. */
const LARGE_RESULT_BYTES = 32 << 10;

/** Sees each call of a command, of `onTimer` and of `upgrade`. Only the first two have an outcome. */
export type HandlerObserver = {
  beforeHandler?(handler: string, index: Index): void;
  /** @param failure Describes the exception if the outcome is `failed`. */
  afterHandler?(handler: string, index: Index, outcome: Outcome, failure: string | null): void;
};

type ExecutorOptions = {
  readonly machine: AnyMachine;
  readonly logger: Logger;
  readonly observer: HandlerObserver;
  readonly soleDirectory?: string | undefined;
};

/** Applies log entries to the application's state. It is a deterministic function of the log. */
export class Executor {
  state: unknown;
  readonly bookkeeping: Bookkeeping;
  readonly deduplication: Deduplication;
  readonly machine: AnyMachine;
  /**
   * A checksum of the outcomes and new timers of the last entry. It is 0 if the entry ran no handler,
   * and null if an outcome has no checksum.
   */
  entrySum: number | null = 0;
  /** The last handler that the last entry ran, if any. */
  lastHandler: string | null = null;
  /** Whether the last entry was a barrier, which a node logs when it starts (start-check.ts). */
  isAtBarrier = false;
  readonly #logger: Logger;
  readonly #observer: HandlerObserver;
  readonly #timers: TimerQueue;
  /** Ends an error about code that does not fit the stored data. */
  readonly #resetAdvice: string;
  /** The commands whose large results have been reported. */
  readonly #wasteful = new Set<string>();

  /** @throws {IdentityError} if the state needs a newer version of the machine. */
  constructor(
    { machine, logger, observer, soleDirectory }: ExecutorOptions,
    bookkeeping: Bookkeeping,
    state: unknown,
  ) {
    this.machine = machine;
    this.#logger = logger;
    this.#observer = observer;
    this.#resetAdvice = soleDirectory
      ? `. To discard the data instead, as in development, delete ${soleDirectory} and start it again`
      : '';
    this.bookkeeping = bookkeeping;
    this.state = state;
    this.deduplication = new Deduplication(bookkeeping);
    this.#timers = new TimerQueue(bookkeeping.timers);
    this.#requireVersion(bookkeeping.version);
  }

  /** Prepares a restored state in steps, which must be run before the first entry is applied. */
  load(): Generator<undefined, void> {
    return this.#timers.load();
  }

  /** The earliest log time at which a timer is due or something may expire. */
  get nextDue(): number | null {
    const [timerAt, expiry] = [this.#timers.first?.at ?? null, this.deduplication.nextExpiry];
    return timerAt === null || expiry === null ? (timerAt ?? expiry) : Math.min(timerAt, expiry);
  }

  /**
   * @throws {IdentityError} if the entry needs code that this node lacks. Skipping it would make
   * this node differ from the others.
   */
  apply(entry: Entry): Reply | ErrorReply | null {
    advanceTo(this.bookkeeping, entry);
    this.entrySum = 0;
    this.lastHandler = null;
    this.isAtBarrier = false;
    if (entry.kind === 'clock') this.#advanceTime(decodeClock(payloadOf(entry)));
    if (entry.kind === 'config') this.#applyConfiguration(payloadOf(entry));
    if (entry.kind !== 'command') return null;
    const payload = payloadOf(entry);
    // The leader has validated the request, so one pass can decode a call with all its fields.
    const fields = unpackMap(payload);
    if (typeof fields !== 'string' && fields['op'] === 'call') return this.#applyCall(fields);
    const request = decodeRequest(payload);
    if (isInvalid(request)) return request.refusal;
    if (request.op === 'machine.enable') return this.#enable(request);
    return this.deduplication.applySessionRequest(request);
  }

  #applyCall(fields: Fields): Reply | ErrorReply {
    const position = {
      session: toNumber(fields['session']),
      seq: toNumber(fields['seq']),
      acked: toNumber(fields['acked']) ?? 0,
    };
    const outcome = this.deduplication.runInSession(position, () => this.#call(fields));
    if ('ok' in outcome) return outcome;
    if (outcome.field !== 'failed') return toReply(outcome, outcome.index);
    return errorReply('FAILED', Buffer.from(outcome.bytes).toString());
  }

  #call(fields: Fields): StoredOutcome {
    const { commands } = this.machine;
    const { once, term } = fields;
    const name = String(fields['name']);
    const handler = Object.hasOwn(commands, name) ? commands[name] : undefined;
    if (!handler) {
      throw new IdentityError(
        `log entry ${this.bookkeeping.index} calls the command ${name}, which the machine ${this.machine.name} on this node lacks; ` +
          'start the node with code that has it. To add a command node by node, raise `version` and ' +
          `list the command in \`since\`${this.#resetAdvice}`,
      );
    }
    const run = (): StoredOutcome =>
      this.#run(`command ${name}`, false, (context) => {
        if (term && term !== this.bookkeeping.term)
          throw new Rejection('STALE_TERM', { term: this.bookkeeping.term });
        const result = handler.call(commands, this.state, toInput(fields), context);
        if (result === this.state && result)
          this.#reportResult(`command ${name}`, 'the whole state');
        return result;
      });
    return once ? this.deduplication.runOnce(`${name.length}:${name}${once}`, run) : run();
  }

  /** Runs application code. An exception fails this call alone, and nothing is rolled back. */
  #run(handler: string, isInTimer: boolean, run: (context: Context) => unknown): StoredOutcome {
    const { bookkeeping } = this;
    const context = new HandlerContext(bookkeeping, this.machine.onTimer !== undefined, isInTimer);
    const { index } = bookkeeping;
    this.#observer.beforeHandler?.(handler, index);
    let outcome: SummedOutcome;
    let failure: string | null = null;
    try {
      outcome = runHandler(() => run(context));
    } catch (error) {
      const details = describeException(error);
      this.#logger.error('handler.failed', { handler, index, ...details });
      failure = details.reason;
      const message = `${handler} failed, and may have changed the state: ${failure}`;
      outcome = { field: 'failed', bytes: Buffer.from(message), sum: FAILURE_SUM };
    }
    const { field, bytes } = outcome;
    let { sum } = outcome;
    if (field !== 'rejected') {
      bookkeeping.rev += 1;
      for (const [key, at] of context.timerChanges ?? []) {
        if (at === null) this.#timers.cancel(key);
        else this.#timers.set(key, at);
        if (sum !== null) sum = hashNumber(sum, at ?? -1);
      }
    }
    this.#addSum(sum);
    this.lastHandler = handler;
    if (bytes.length >= LARGE_RESULT_BYTES) this.#reportResult(handler, `${bytes.length} bytes`);
    this.#observer.afterHandler?.(handler, index, outcome, failure);
    return { field, bytes, index };
  }

  /**
   * Release 0.9.0 adds a checksum for every outcome. After one that has none here, the running checksum
   * restarts, so such a node sees another `sumStart` and compares only the state (digests.ts).
   */
  #addSum(sum: number | null): void {
    const { bookkeeping, entrySum } = this;
    if (sum === null) restartSum(bookkeeping);
    else bookkeeping.outcomeSum = combine(bookkeeping.outcomeSum, sum) >>> 0;
    this.entrySum = sum === null || entrySum === null ? null : combine(entrySum, sum) >>> 0;
  }

  #reportResult(handler: string, result: string): void {
    if (this.#wasteful.has(handler)) return;
    this.#wasteful.add(handler);
    this.#logger.warn('result.large', { handler, result });
  }

  #advanceTime(ms: number): void {
    this.bookkeeping.now += ms;
    this.deduplication.expire();
    for (let fired = 0; fired < TIMERS_PER_ENTRY; fired += 1) {
      const timer = this.#timers.first;
      if (timer === undefined || timer.at > this.bookkeeping.now) return;
      this.#timers.cancel(timer.key);
      this.#run('onTimer', true, (context) => {
        requireSynchronous(this.machine.onTimer?.(this.state, timer.key, context));
      });
    }
  }

  /** A restored cluster has a new ID. Its sessions describe another log, so they are closed. */
  #applyConfiguration(payload: Uint8Array): void {
    const configuration = decodeConfiguration(payload);
    const clusterId = typeof configuration === 'string' ? undefined : configuration.history;
    if (clusterId === undefined || clusterId === this.bookkeeping.clusterId) return;
    if (this.bookkeeping.clusterId !== 0) this.bookkeeping.sessions.clear();
    this.bookkeeping.clusterId = clusterId;
  }

  /**
   * Enables a version. The first such entry holds the initial state, because later code, whose
   * `initial` may differ, must replay the log from the same state.
   */
  #enable({ args }: Request): Reply {
    const { bookkeeping } = this;
    const versionArg = args.get('version');
    const version = (versionArg && readUint(versionArg)) ?? 0;
    this.#requireVersion(version);
    this.isAtBarrier = version <= bookkeeping.version && !args.has('state');
    // A start may bring new code. Results that differed under the old one must not count against it.
    if (this.isAtBarrier) restartSum(bookkeeping);
    if (bookkeeping.version === 0 && args.has('state')) {
      this.state = decodeInitialState(args);
      bookkeeping.version = version;
    }
    while (bookkeeping.version > 0 && bookkeeping.version < version) {
      bookkeeping.version += 1;
      this.#observer.beforeHandler?.('upgrade', bookkeeping.index);
      this.state = runUpgrade(this.machine, this.state, bookkeeping.version);
      this.#logger.info('machine.version', { version: bookkeeping.version });
    }
    return { ok: true, version: bookkeeping.version, index: bookkeeping.index };
  }

  #requireVersion(version: number): void {
    const { name, version: supported = 1 } = this.machine;
    if (version <= supported) return;
    throw new IdentityError(
      `the cluster uses version ${version} of the machine ${name}, but this node runs version ` +
        `${supported}; start it with the newer code${this.#resetAdvice}`,
    );
  }
}

function toNumber(value: unknown): number | null {
  return typeof value === 'number' ? value : null;
}

/** The text of an exception may differ between releases of Node.js, so it is not compared. */
const FAILURE_SUM = 2;

/** Encodes the result or the rejection of a handler. Other exceptions pass through. */
export function runHandler(handler: () => unknown, isQuery = false): SummedOutcome {
  try {
    return encodeResult(requireSynchronous(handler()), isQuery);
  } catch (error) {
    if (error instanceof Rejection) return encodeRejection(error);
    throw error;
  }
}

const TIMER_MS_MAX = 2 ** 45;

/** The `Context` of one call of a handler. Its functions work when they are destructured. */
class HandlerContext implements Context {
  readonly index: number;
  readonly now: number;
  readonly version: number;
  /** The timers that the handler has set, or cancelled (null). A rejection discards them. */
  timerChanges: Map<string, number | null> | null = null;
  readonly #bookkeeping: Pick<Bookkeeping, 'clusterId' | 'rev'>;
  readonly #hasOnTimer: boolean;
  readonly #isInTimer: boolean;
  #seed: number | null = null;

  constructor(bookkeeping: Bookkeeping, hasOnTimer: boolean, isInTimer: boolean) {
    this.index = bookkeeping.index;
    this.now = bookkeeping.now;
    this.version = bookkeeping.version;
    this.#bookkeeping = bookkeeping;
    this.#hasOnTimer = hasOnTimer;
    this.#isInTimer = isInTimer;
  }

  /** Returns the next number of SplitMix32. Replaying a log must give the same numbers, so it cannot change. */
  readonly random = (): number => {
    const { clusterId, rev } = this.#bookkeeping;
    // Several timers can fire at one index, so the seed also includes the rev.
    this.#seed ??= mix(mix(mix(clusterId) ^ this.index) ^ rev);
    this.#seed = (this.#seed + 0x9e3779b9) | 0;
    const high = mix(this.#seed) >>> 5;
    const low = mix(this.#seed ^ this.index ^ 0x5bd1e995) >>> 6;
    return (high * 2 ** 26 + low) / 2 ** 53;
  };

  readonly after = (key: string, ms: number): void => {
    if (!this.#hasOnTimer) throw new TypeError('context.after requires onTimer in the machine');
    if (!(typeof ms === 'number' && ms >= 0 && ms <= TIMER_MS_MAX)) {
      throw new RangeError(
        `context.after requires a delay of 0 to 2^45 ms, but got ${describeValue(ms)}`,
      );
    }
    // During a command, log time may be one clock step behind. Add that step,
    // or the timer could fire early.
    const lagMs = this.#isInTimer ? 0 : CLOCK_STEP_MS;
    this.#change(key, this.now + lagMs + Math.max(1, Math.ceil(ms)));
  };

  readonly cancel = (key: string): void => this.#change(key, null);

  #change(key: string, at: number | null): void {
    if (typeof key !== 'string') {
      throw new TypeError(`the key of a timer must be a string, but it is a ${typeof key}`);
    }
    this.timerChanges ??= new Map();
    this.timerChanges.set(key, at);
  }
}

function mix(value: number): number {
  const a = Math.imul(value ^ (value >>> 16), 0x21f0aaad);
  const b = Math.imul(a ^ (a >>> 15), 0x735a2d97);
  return (b ^ (b >>> 15)) >>> 0;
}
