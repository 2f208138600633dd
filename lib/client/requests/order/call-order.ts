import { encodeBehind } from '../../../protocol/client/behind.ts';
import { findOperation } from '../../../protocol/client/operations.ts';
import type { RequestRouting } from '../../../protocol/client/request.ts';
import type { Arguments } from '../../common/request.ts';
import type { Platform } from '../../platform/platform.ts';
import type { CallPosition, ClientRequest, RequestSettlement } from '../pending-request.ts';
import { type ClientRequestSpec, isRenewal } from '../request-spec.ts';
import { KeyIndex } from './key-index.ts';
import {
  type LoggedReadContext,
  readGetOptions,
  settleGets,
  startLoggedRead,
} from './logged-read.ts';
import { findNamedKeys, nameJob } from './named-keys.ts';
import { OrderPosition } from './position.ts';

/** The session of a request: its ID, `next` while it has yet to get one, or null if it uses none. A read of a queue has `read`. */
type Session = number | 'next' | 'read' | null;

/**
 * Whether the cluster keeps calls in order while several are in flight.
 *
 * - `unknown`: no request has been sent yet, and all calls wait for the earlier ones.
 * - `none`: a custom state machine does not. Only gets wait, because each write would otherwise cost a round trip.
 * - `full`: the key-value database has `behind` and `get.logged`.
 */
export type OrderSupport = 'unknown' | 'none' | 'full';

type OrderContext = LoggedReadContext &
  Pick<Platform, 'clock' | 'onError'> & {
    /** Moves a request toward its next attempt, or holds it. */
    readonly advance: (pending: ClientRequest) => void;
    readonly hasSessions: () => boolean;
  };

/**
 * Makes a client's calls for a key or a queue take effect in the order of the calls.
 *
 * A request is held until the earlier calls for its keys have ended. Two rules spare it that wait:
 *
 * - A write is sent right behind the writes of its session that are on their way. It names them in
 *   `behind`, and the cluster skips it if it arrives first.
 * - A get that overlaps a write of its key is read through the log (logged-read.ts), and so counts as a write.
 *
 * `behind` also lets a write pass a batch of jobs that has failed, and that its publisher then sends again in
 * halves. Such a batch is tentative: a write either waits for it, or names it in `follows` and is tentative too.
 */
export class CallOrder {
  support: OrderSupport = 'unknown';
  readonly delayed = new DelayedWrites();
  readonly #context: OrderContext;
  readonly #index = new KeyIndex<CallPosition>();
  /** A separate order for each token of a gateway, so that none waits for another. */
  readonly #indexByCaller = new Map<string, KeyIndex<CallPosition>>();
  /** The positions to look at again, once the current batch of replies has been handled. */
  readonly #due = new Set<CallPosition>();
  #resuming: Promise<void> | null = null;

  constructor(context: OrderContext) {
    this.#context = context;
  }

  /** Returns the position of a new request, or null if it needs none. The caller passes it to `leave`. */
  enter({ op, origin, options }: ClientRequestSpec, args: Arguments): CallPosition | null {
    if (origin !== 'application') return null;
    const { part, caller } = options;
    const position = part ? (part.position as CallPosition | null) : this.#find(op, args, caller);
    if (position !== null) position.pendingCount += 1;
    return position;
  }

  /** Records a new request that has a position, before it starts. */
  onAdmitted(
    pending: ClientRequest,
    position: CallPosition,
    args: Arguments,
    usesSession: boolean,
  ): void {
    const { part } = pending.spec.options;
    pending.position = position;
    if (usesSession && (!part || part.isLast)) position.write = pending;
    else if (position.gets !== null) {
      const options = readGetOptions(args);
      if (options === null) position.gets = null;
      else position.gets.add(pending, options);
      if (position.gets?.size === 1 && position.earlier.length > 0) this.#schedule(position);
    }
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
    call: (position: Pick<CallPosition, 'isFollowed'> | null) => Promise<T>,
  ): Promise<T> {
    const position = this.open(op, args);
    if (position === null) return await call(null);
    try {
      return await call(position);
    } finally {
      this.leave(position);
    }
  }

  /** Like `during`, for a caller that passes the position to `leave` itself. */
  open(op: string, args: Arguments): CallPosition | null {
    const position = this.#find(op, args);
    if (position !== null) position.pendingCount += 1;
    return position;
  }

  /** Whether a get for the job with this key has not ended. */
  isReadingJob(queue: string, key: string): boolean {
    return this.#index.byQueue.has(nameJob(queue, key));
  }

  /** Resolves when the calls so far for all queues have ended. */
  async drainQueues(): Promise<void> {
    const ends = Array.from(this.#index.byQueue.values(), (position) => {
      // No further publish may join it.
      position.hasLater = true;
      position.ended ??= Promise.withResolvers();
      return position.ended.promise;
    });
    await Promise.all(ends);
  }

  #find(op: string, args: Arguments, caller?: string): CallPosition | null {
    const named = findNamedKeys(op, args);
    if (named === null) return null;
    const index = caller === undefined ? this.#index : this.#indexOf(caller);
    if (typeof named !== 'string' || findOperation(op, true)?.kind === 'write') {
      const position = new OrderPosition(index, named, false);
      // A logged read must get its number before this write does.
      for (const other of position.earlier) if (other.isRead) this.#logIfOverlapping(other);
      return position;
    }
    const newest = index.get(named);
    return newest && acceptsGet(newest, args) ? newest : new OrderPosition(index, named, true);
  }

  #indexOf(caller: string): KeyIndex<CallPosition> {
    return this.#indexByCaller.getOrInsertComputed(caller, () => new KeyIndex());
  }

  /** Looks at the pending gets again, after `support` has changed. */
  onSupportChanged(position: CallPosition): void {
    if (position.isRead) this.#schedule(position);
  }

  /** Whether a new request has to start in `delay`. */
  willDelay(spec: ClientRequestSpec, position: CallPosition | null): boolean {
    return this.support !== 'none' && this.delayed.mustWait(spec, position);
  }

  delay(pending: ClientRequest): void {
    this.delayed.add(pending);
    this.#scheduleResume();
  }

  /** Whether a new write at this position can be numbered and queued without a look at the earlier ones. */
  isClear(position: CallPosition): boolean {
    if (this.support === 'none') return true;
    return this.#findBlocker(position, 'next') === null && !position.earlier.some(isTentative);
  }

  /** Returns whether a request must wait. If so, it is advanced again when that may have changed. */
  hold(pending: ClientRequest, position: CallPosition): boolean {
    if (pending.isChained || (this.support === 'none' && !position.isRead)) return false;
    const own = pending.needsSeq ? 'next' : (pending.sessionFields?.session ?? null);
    const session = position.isQueueRead ? 'read' : own;
    const awaitsLog = position.isRead && position.write !== null && position.write !== pending;
    const mustWait =
      awaitsLog ||
      this.#awaitBlocker(position, session) ||
      this.#await(position, findUnfollowable(pending, position));
    if (!mustWait) return false;
    position.held ??= new Set();
    position.held.add(pending);
    return true;
  }

  /** Returns the field `behind` for a numbered write that is not held. */
  findBehind({ earlier }: CallPosition): RequestRouting['behind'] {
    if (earlier.length === 0 || this.support !== 'full') return undefined;
    return encodeBehind(earlier.map(seqOf));
  }

  /** Returns the field `follows` for such a write, or undefined if it needs none. */
  findFollows({ earlier }: CallPosition): number | undefined {
    return this.support === 'full'
      ? earlier.find(isTentative)?.write?.sessionFields?.seq
      : undefined;
  }

  /** Records that a request is no longer held, or has lost its number. Either concerns those behind it. */
  onMoved(pending: ClientRequest, position: CallPosition): void {
    if (pending.sessionFields?.behind !== undefined && pending.state.name !== 'held')
      for (const other of position.earlier) this.#onFollowed(other);
    if (position.write === pending) this.#wakeLater(position);
    // The writes behind this get have not waited for it, so the gets behind those need not either.
    else if (position.isRead && this.support === 'none') this.#detach(pending, position);
  }

  /** Makes the gets in flight wait for their logged read, because an ordinary read could now see the later write. */
  #onFollowed(position: CallPosition): void {
    if (position.isFollowed) return;
    position.isFollowed = true;
    for (const [get] of position.gets?.list() ?? [])
      if (get.state.name !== 'held') this.#context.advance(get);
  }

  /** Records that a node has skipped a write, or was too busy for it. */
  onTurnedAway({ position, sentAtMs }: ClientRequest): void {
    position?.line?.onTurnedAway(sentAtMs, this.#context.clock.now());
  }

  onSettled(pending: ClientRequest, position: CallPosition, settlement: RequestSettlement): void {
    if ('result' in settlement && position.line)
      position.line.repliedAtMs = this.#context.clock.now();
    position.held?.delete(pending);
    position.gets?.delete(pending);
    if (position.write === pending) {
      // The position may outlast the write, and must not retain its value.
      position.write = null;
      if (position.isRead) this.#onLoggedReadSettled(position, settlement);
    }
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
      } else if (!this.#canGoBehind(other, session)) return other;
    }
    return null;
  }

  #canGoBehind({ write, line, depth, isQueueRead }: CallPosition, session: Session): boolean {
    if (session === 'read') return isQueueRead;
    if (write === null || session === null) return false;
    const { state, sessionFields } = write;
    // The session numbers its waiting writes in order, and each is checked again with its number.
    if (state.name === 'awaitingSession') return session === 'next';
    if (this.support !== 'full' || sessionFields === null) return false;
    if (session !== 'next' && session !== sessionFields.session) return false;
    if (state.name === 'queued') return line?.mayFollow(depth) === true;
    return state.name === 'sent' && line?.mayFollow(depth, state.sentAtMs) === true;
  }

  #awaitBlocker(position: CallPosition, session: Session): boolean {
    return this.#await(position, this.#findBlocker(position, session));
  }

  #await(position: CallPosition, blocker: CallPosition | null): boolean {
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
      else {
        if (position.isRead) this.#logIfOverlapping(position);
        this.#release(position);
      }
    }
  }

  #release(position: CallPosition): void {
    const { held, line } = position;
    if (held === null) return;
    position.held = null;
    if (line !== null) position.releasedAfterMs = line.repliedAtMs;
    for (const pending of held) if (pending.state.name === 'held') this.#context.advance(pending);
  }

  /** Starts the logged read for the gets at this position, if they overlap a write. */
  #logIfOverlapping(position: CallPosition): void {
    const { gets, write, hasLater, earlier } = position;
    if (!gets?.size || write !== null || !this.#context.hasSessions()) return;
    const followsWrite = this.#findBlocker(position, 'next') === null && earlier.length > 0;
    // Gets that only follow a logged read wait for it, or else a busy reader would never leave the log.
    if (this.support === 'full' && (hasLater || (followsWrite && !earlier[0]?.isRead)))
      startLoggedRead(this.#context, position);
  }

  /** The gets that their logged read does not settle become ordinary reads. */
  #onLoggedReadSettled(position: CallPosition, settlement: RequestSettlement): void {
    settleGets(this.#context, position, settlement);
    if ('error' in settlement) {
      position.gets = null;
      this.#schedule(position);
    } else {
      // These wait for a revision, which only a later write may bring.
      for (const [get] of position.gets?.list() ?? []) this.#detach(get, position);
    }
  }

  /** Takes a get out of the order, so that no later call waits for it. */
  #detach(get: ClientRequest, position: CallPosition): void {
    position.gets?.delete(get);
    get.position = null;
    const wasHeld = position.held?.delete(get);
    this.leave(position);
    if (wasHeld && get.state.name === 'held') this.#context.advance(get);
  }
}

/** Whether a new get can share a position. A logged read that has been sent may be older than the get. */
function acceptsGet({ isRead, write }: CallPosition, args: Arguments): boolean {
  if (!isRead || write === null) return isRead;
  return write.attempts === 0 && readGetOptions(args) !== null;
}

function isTentative({ write }: CallPosition): boolean {
  return write?.spec.options.maySplit === true || write?.sessionFields?.follows !== undefined;
}

/**
 * Returns a tentative position for which a write has to wait, or null. Only a `txn` or a publish can follow
 * another write, and only one, which it must choose before others rely on its number.
 */
function findUnfollowable(pending: ClientRequest, { earlier }: CallPosition): CallPosition | null {
  const [first, second] = earlier.filter(isTentative);
  if (first === undefined) return null;
  const { spec, sessionFields, isNumberUsed } = pending;
  if (second || (spec.op !== 'txn' && spec.op !== 'queue.publish')) return first;
  if (sessionFields === null || sessionFields.follows === seqOf(first)) return null;
  const isFree = !isNumberUsed && sessionFields.follows === undefined;
  return isFree && seqOf(first) < Number(sessionFields.seq) ? null : first;
}

function seqOf({ write }: CallPosition): number {
  return write?.sessionFields?.seq ?? 0;
}

/**
 * A write has to wait for the reply to a get that has no logged read, as without a
 * session. The client's later writes then wait with it. Otherwise a get anywhere in the application would
 * let the release of a lock, or a publish, leave before a put that was called first. Only first attempts
 * wait here, so this is no guarantee during a failover.
 */
class DelayedWrites {
  readonly #writes = new Set<ClientRequest>();

  get isEmpty(): boolean {
    return this.#writes.size === 0;
  }

  /** Whether a new request has to wait here. */
  mustWait(spec: ClientRequestSpec, position: CallPosition | null): boolean {
    if (this.isEmpty && !position?.earlier.some(isOrdinaryRead)) return false;
    // A part of an earlier call must pass, because the writes here may be waiting for that call.
    if (spec.origin === 'internal' || spec.isRelayed || position?.hasLater || position?.isRead)
      return false;
    const operation = findOperation(spec.op, spec.isBuiltIn);
    return operation?.kind === 'write' && !isRenewal(operation);
  }

  add(pending: ClientRequest): void {
    this.#writes.add(pending);
  }

  has(pending: ClientRequest): boolean {
    return this.#writes.has(pending);
  }

  /** Removes and yields the writes up to the first one whose get is still unanswered. */
  *takeReady(): Generator<ClientRequest> {
    for (const pending of this.#writes) {
      if (!pending.isSettled && pending.position?.earlier.some(isOnItsWay)) return;
      this.#writes.delete(pending);
      if (!pending.isSettled) yield pending;
    }
  }
}

function isOrdinaryRead({ isRead, hasEnded, write }: CallPosition): boolean {
  return isRead && !hasEnded && write === null;
}

/** A get that is held itself, or that requires a revision, may wait for long. It delays only its own key. */
function isOnItsWay(position: CallPosition): boolean {
  if (!isOrdinaryRead(position) || position.earlier.length > 0) return false;
  return !position.gets?.list().some(([, { atLeast }]) => atLeast > 0);
}
