import { findOperation } from '../../../protocol/client/operations.ts';
import { BEHIND_MAX } from '../../../protocol/client/sessions.ts';
import type { Arguments } from '../../common/request.ts';
import type { OrderSupport } from '../../compat/versions.ts';
import type { Platform } from '../../platform/platform.ts';
import type { CallPosition, ClientRequest } from '../pending-request.ts';
import type { RequestSpec } from '../request-spec.ts';
import { DelayedWrites } from './delayed-writes.ts';
import { KeyIndex } from './key-index.ts';
import { isPlainGet, type LoggedReadContext, readThroughLog } from './logged-read.ts';
import { findNamedKeys } from './named-keys.ts';
import { type Line, Position } from './position.ts';

/** The values of logged reads in flight may take a quarter of the session's cache, which writes depend on. */
const LOGGED_BYTES_MAX = 64 * 1024;
/** They may take more for a key with this many waiting gets, whose backlog would otherwise keep growing. */
const BACKLOG_READS = 8;

/** The session of a request: its ID, `next` while it has yet to get one, or null if it uses none. */
type Session = number | 'next' | null;

type OrderContext = LoggedReadContext &
  Pick<Platform, 'clock' | 'onError'> & {
    /** Lets a held request try again. */
    readonly advance: (pending: ClientRequest) => void;
  };

/**
 * Makes a client's calls for a key take effect in the order of the calls.
 *
 * A request is held until the earlier calls for its keys have ended. The exception is a write behind writes
 * of its session that are on their way. It is sent at once and names them in `behind`, and the cluster
 * skips it if it arrives first.
 */
export class CallOrder {
  support: OrderSupport = 'unknown';
  readonly delayed = new DelayedWrites();
  readonly #context: OrderContext;
  readonly #index = new KeyIndex<CallPosition>();
  /** Each token of a gateway has an order of its own, so that none waits for another. */
  readonly #indexByCaller = new Map<string, KeyIndex<CallPosition>>();
  /** The positions to look at again, once the current batch of replies has been handled. */
  readonly #due = new Set<CallPosition>();
  #loggedBytes = 0;
  #resuming: Promise<void> | null = null;
  /** The writes that were in flight at this time may be skipped too, so none is sent behind them. */
  #skippedAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: OrderContext) {
    this.#context = context;
  }

  /** Returns the position of a new request, or null if it needs none. The caller passes it to `leave`. */
  enter({ op, origin, options }: RequestSpec, args: Arguments): CallPosition | null {
    if (origin !== 'application') return null;
    const { part, caller } = options;
    const position = part ? (part.position as CallPosition | null) : this.#find(op, args, caller);
    if (position !== null) position.pendingCount += 1;
    return position;
  }

  leave(position: CallPosition): void {
    position.pendingCount -= 1;
    if (position.pendingCount === 0) this.#endIfFirst(position);
    if (!this.delayed.isEmpty) this.#scheduleResume();
  }

  /** Keeps one position for a call that makes several requests, which name it in the option `part`. */
  async during<T>(
    op: string,
    args: Arguments,
    call: (position: object | null) => Promise<T>,
  ): Promise<T> {
    const position = this.#find(op, args);
    if (position === null) return await call(null);
    position.pendingCount += 1;
    try {
      return await call(position);
    } finally {
      this.leave(position);
    }
  }

  #find(op: string, args: Arguments, caller?: string): CallPosition | null {
    const named = findNamedKeys(op, args);
    if (named === null) return null;
    const index = caller === undefined ? this.#index : this.#indexOf(caller);
    if (findOperation(op, true)?.kind === 'write') {
      const position = new Position(index, named, false);
      for (const other of position.earlier) if (other.isRead) this.#schedule(other);
      return position;
    }
    const newest = index.get(named as string);
    const position = newest?.isRead ? newest : new Position(index, named, true);
    position.mayBeLogged &&= position.earlier.length > 0 && isPlainGet(args);
    return position;
  }

  #indexOf(caller: string): KeyIndex<CallPosition> {
    const index = this.#indexByCaller.get(caller) ?? new KeyIndex();
    this.#indexByCaller.set(caller, index);
    return index;
  }

  /** Whether a new request has to start in `delay`. */
  willDelay(spec: RequestSpec, position: CallPosition | null): boolean {
    return this.support !== 'none' && this.delayed.mustWait(spec, position);
  }

  delay(pending: ClientRequest): void {
    this.delayed.add(pending);
    this.#scheduleResume();
  }

  /** Whether a new write at this position will be held, so that it should not take a sequence number. */
  willHold(position: CallPosition): boolean {
    return this.support !== 'none' && this.#findBlocker(position, 'next') !== null;
  }

  /** Returns whether a request must wait. If so, it is advanced again when that may have changed. */
  hold(pending: ClientRequest, position: CallPosition): boolean {
    if (this.support === 'none' && !position.isRead) return false;
    const session = pending.needsSeq ? 'next' : (pending.sessionFields?.session ?? null);
    const awaitsLog = position.isRead && position.write !== null && position.write !== pending;
    if (!awaitsLog && !this.#awaitBlocker(position, session)) return false;
    position.held ??= new Set();
    position.held.add(pending);
    return true;
  }

  /** Returns the field `behind` for a numbered write that is not held. */
  findBehind({ earlier }: CallPosition): number | number[] | undefined {
    if (earlier.length === 0 || this.support !== 'full') return undefined;
    return earlier.length === 1 ? seqOf(earlier[0] as CallPosition) : earlier.map(seqOf);
  }

  /** Records that a request is no longer held, or has lost its number. Either concerns those behind it. */
  onMoved(pending: ClientRequest, position: CallPosition): void {
    if (position.write === pending) this.#wakeLater(position);
    else if (position.isRead && this.support === 'none') {
      // The writes behind this get have not waited for it, so the gets behind those need not either.
      pending.position = null;
      this.leave(position);
    }
  }

  onSkipped({ sentAtMs }: ClientRequest): void {
    if (sentAtMs > this.#skippedAtMs) this.#skippedAtMs = this.#context.clock.now();
  }

  onSettled(pending: ClientRequest, position: CallPosition, succeeded: boolean): void {
    if (succeeded && position.line) position.line.repliedAtMs = this.#context.clock.now();
    position.held?.delete(pending);
    // The position may outlast the write, and must not retain its value.
    if (!position.isRead) position.write = null;
    this.leave(position);
  }

  /** Returns an earlier position for which a request in this session has to wait, or null. */
  #findBlocker({ earlier }: CallPosition, session: Session): CallPosition | null {
    // The newest usually ends last, so waiting for it first needs the fewest checks.
    for (let i = earlier.length - 1; i >= 0; i -= 1) {
      const other = earlier[i] as CallPosition;
      if (other.hasEnded) {
        const last = earlier.pop() as CallPosition;
        if (last !== other) earlier[i] = last;
      } else if (earlier.length - i > BEHIND_MAX || !this.#canGoBehind(other.write, session))
        return other;
    }
    return null;
  }

  #canGoBehind(write: ClientRequest | null, session: Session): boolean {
    if (write === null || session === null) return false;
    const { state, sessionFields } = write;
    // The session numbers its waiting writes in order, and each is checked again with its number.
    if (state.name === 'awaitingSession') return session === 'next';
    if (this.support !== 'full' || sessionFields === null) return false;
    if (session !== 'next' && session !== sessionFields.session) return false;
    return state.name === 'queued' || (state.name === 'sent' && state.sentAtMs > this.#skippedAtMs);
  }

  #awaitBlocker(position: CallPosition, session: Session): boolean {
    const blocker = this.#findBlocker(position, session);
    if (blocker === null) return false;
    blocker.waiters ??= new Set();
    blocker.waiters.add(position);
    return true;
  }

  #endIfFirst(position: CallPosition): void {
    if (position.hasEnded || this.#awaitBlocker(position, null)) return;
    position.end();
    this.#wakeLater(position);
  }

  #wakeLater(position: CallPosition): void {
    if (position.waiters === null) return;
    for (const waiter of position.waiters) this.#schedule(waiter);
    position.waiters = null;
  }

  #schedule(position: CallPosition): void {
    this.#due.add(position);
    this.#scheduleResume();
  }

  #scheduleResume(): void {
    this.#resuming ??= Promise.resolve()
      .then(() => this.#resume())
      .catch(this.#context.onError);
  }

  #resume(): void {
    this.#resuming = null;
    this.#resumeDue();
    for (const pending of this.delayed.takeReady()) {
      this.#context.advance(pending);
      // The next write may need a logged read behind this one.
      this.#resumeDue();
    }
  }

  #resumeDue(): void {
    for (const position of this.#due) {
      this.#due.delete(position);
      if (position.pendingCount === 0) this.#endIfFirst(position);
      else if (!this.#shouldLog(position) || !this.#tryLog(position)) this.#release(position);
    }
  }

  #release(position: CallPosition): void {
    const { held, line } = position;
    if (held === null) return;
    position.held = null;
    if (line !== null) position.releasedAfterMs = line.repliedAtMs;
    for (const pending of held) if (pending.state.name === 'held') this.#context.advance(pending);
  }

  /** Whether the gets at this position hold up a write that could otherwise be sent now. */
  #shouldLog(position: CallPosition): boolean {
    const { mayBeLogged, hasLater, earlier } = position;
    if (!mayBeLogged || !hasLater || this.support !== 'full') return false;
    return this.#findBlocker(position, 'next') === null && earlier.length > 0;
  }

  #tryLog(position: CallPosition): boolean {
    const line = position.line as Line;
    const bytes = Math.max(
      line.valueBytes,
      ...position.earlier.map(({ write }) => write?.bytes ?? 0),
    );
    line.valueBytes = bytes;
    if (this.#loggedBytes + bytes > LOGGED_BYTES_MAX && line.readCount <= BACKLOG_READS)
      return false;
    this.#loggedBytes += bytes;
    position.mayBeLogged = false;
    readThroughLog(this.#context, position)
      .then((resultBytes) => {
        this.#loggedBytes -= bytes;
        line.valueBytes = resultBytes;
        position.write = null;
        this.#schedule(position);
      })
      .catch(this.#context.onError);
    return true;
  }
}

function seqOf({ write }: CallPosition): number {
  return write?.sessionFields?.seq ?? 0;
}
