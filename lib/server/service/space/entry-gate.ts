import { measureReasons } from '../../../protocol/client/amplification.ts';
import type { Input } from '../../../raft/input.ts';
import { type Entry, payloadOf, recordBytes } from '../../../raft/log/entry.ts';
import type { Message } from '../../../raft/message.ts';
import type { Index } from '../../../raft/types.ts';
import type { Clock } from '../../context.ts';
import { Timer } from '../../timer.ts';
import { computeShortfall } from './budget.ts';
import type { SpaceGauges } from './gauges.ts';

const POLL_MS = 25;
/** Beyond this, messages are dropped, and the leader sends them again. */
const HELD_BYTES_MAX = 32 << 20;
/** A full node still stores this much, so that it follows elections and changes of membership. */
const OVERDRAFT_BYTES = 64 << 10;

type Append = Input<'Received'> & { readonly message: Message<'AppendEntries'> };

/**
 * Applies backpressure to the entries that a follower receives, so that its log never takes the
 * space that it needs in order to take a snapshot and discard that log. Raft allows any message to be
 * delayed, and the leader's flow control does the rest. Heartbeats, votes and snapshots still pass.
 *
 * A voter that the quorum needs stores new entries regardless, because the leader has checked that
 * they fit, or that they free space.
 */
export class EntryGate {
  readonly #gauges: SpaceGauges;
  readonly #deliver: (input: Input<'Received'>) => void;
  readonly #timer: Timer;
  /** Consecutive messages of one leader. */
  #held: Append[] = [];
  /** The delivered entries that the last measurement does not include, in log order. */
  #unmeasured: { readonly last: Index; readonly bytes: number }[] = [];
  #overdraft = OVERDRAFT_BYTES;
  #forwardedCommit: Index = 0;
  #isAwaitingSpace = false;

  constructor(clock: Clock, gauges: SpaceGauges, deliver: (input: Input<'Received'>) => void) {
    this.#gauges = gauges;
    this.#deliver = deliver;
    this.#timer = new Timer(clock, () => this.#release());
  }

  receive(input: Input<'Received'>): void {
    const { message } = input;
    const [held] = this.#held;
    if (message.kind === 'AppendEntries' && message.entries.length > 0) {
      if (held || this.#gauges.get('logRoom') < Infinity) return this.#hold(input as Append);
    } else if (held && supersedes(message, held.message)) {
      this.#held = [];
      this.#release();
    }
    this.#deliver(input);
  }

  stop(): void {
    this.#timer.stop();
  }

  #hold(input: Append): void {
    const { term, prev } = input.message;
    // The core's reply makes a stale leader step down.
    if (term < (this.#held[0]?.message.term ?? 0)) return this.#deliver(input);
    // A leader that gets no reply starts again from an earlier entry.
    const earlier = this.#held.filter(({ message: m }) => {
      return m.term === term && m.prev.index < prev.index;
    });
    const bytes = earlier.reduce((sum, { message }) => sum + recordBytes(message.entries), 0);
    this.#held = bytes < HELD_BYTES_MAX ? [...earlier, input] : earlier;
    this.#release();
  }

  /** Delivers the held entries that fit. */
  #release(): void {
    const commit = this.#held.at(-1)?.message.commit ?? 0;
    for (let [next] = this.#held; next; [next] = this.#held) {
      const { message } = next;
      const entries = this.#admit(message, commit);
      const last = entries.at(-1);
      if (!last) return this.#wait(next, commit);
      const rest = message.entries.slice(entries.length);
      const prev = { index: last.index, term: last.term };
      if (rest.length === 0) this.#held.shift();
      else this.#held[0] = { ...next, message: { ...message, prev, entries: rest } };
      this.#unmeasured.push({ last: last.index, bytes: weigh(entries) });
      this.#deliver({ ...next, message: { ...message, entries, commit } });
    }
    this.#awaitSpace(0);
  }

  /** Returns the first entries of a message, as many as fit. */
  #admit({ prev, entries }: Append['message'], commit: Index): readonly Entry[] {
    const [logRoom, measured] = [this.#gauges.get('logRoom'), this.#gauges.get('measuredIndex')];
    this.#unmeasured = this.#unmeasured.filter(({ last }) => last > measured && last <= prev.index);
    const isBacklog = commit > prev.index + entries.length;
    if (!isBacklog && this.#gauges.get('isNeeded') === 1) return entries;
    if (logRoom === 0) {
      const admitted = takeWithin(entries, this.#overdraft);
      this.#overdraft -= weigh(admitted);
      return admitted;
    }
    this.#overdraft = OVERDRAFT_BYTES;
    const used = this.#unmeasured.reduce((sum, { bytes }) => sum + bytes, 0);
    const admitted = takeWithin(entries, logRoom - used);
    const fitsAlone = used === 0 && computeShortfall(weigh(entries.slice(0, 1)), logRoom) === 0;
    return admitted.length === 0 && fitsAlone ? entries.slice(0, 1) : admitted;
  }

  #wait(next: Append, leaderCommit: Index): void {
    const { prev, entries } = next.message;
    if (!this.#timer.isPending) this.#timer.start(POLL_MS);
    const shortfall = computeShortfall(weigh(entries.slice(0, 1)), this.#gauges.get('logRoom'));
    this.#awaitSpace(shortfall > 0 ? this.#gauges.get('free') + shortfall : 0);
    // The stored entries free their space only once they are applied, which needs the commit index.
    const commit = Math.min(leaderCommit, prev.index);
    if (commit === this.#forwardedCommit) return;
    this.#forwardedCommit = commit;
    this.#deliver({ ...next, message: { ...next.message, entries: [], commit } });
  }

  /** The snapshot receiver uses the same gauge, so it is cleared only if this class has set it. */
  #awaitSpace(awaitedBytes: number): void {
    if (awaitedBytes > 0 || this.#isAwaitingSpace) this.#gauges.set({ awaitedBytes });
    this.#isAwaitingSpace = awaitedBytes > 0;
  }
}

/** Returns true if the held entries are obsolete, because a snapshot or a new leader replaces them. */
function supersedes({ kind, term }: Message, held: Message): boolean {
  return kind === 'InstallSnapshot' || (kind === 'RequestVoteReply' && term > held.term);
}

/** Returns the size of entries, plus that of the data that they add beyond it. */
function weigh(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + entry.bytes + measureReasons(payloadOf(entry)), 0);
}

function takeWithin(entries: readonly Entry[], bytesMax: number): readonly Entry[] {
  let [count, bytes] = [0, 0];
  for (const entry of entries) {
    bytes += weigh([entry]);
    if (bytes > bytesMax) break;
    count += 1;
  }
  return count === entries.length ? entries : entries.slice(0, count);
}
