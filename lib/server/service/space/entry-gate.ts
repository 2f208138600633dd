import { mayGrow } from '../../../kv/growth.ts';
import { amplifies, measureReasons } from '../../../protocol/client/amplification.ts';
import { decodeInPlace, isInvalid } from '../../../protocol/client/request.ts';
import type { Input } from '../../../raft/input.ts';
import { type Entry, payloadOf, recordBytes } from '../../../raft/log/entry.ts';
import type { Message } from '../../../raft/message.ts';
import type { Index } from '../../../raft/types.ts';
import { CHECK_MS } from '../../../storage/space/intervals.ts';
import type { RaftContext } from '../../context.ts';
import { Timer } from '../../timer.ts';
import type { SpaceGauges } from './gauges.ts';

type GateContext = Pick<RaftContext, 'clock' | 'limits' | 'isBuiltInMachine'>;

type Append = Input<'Received'> & { readonly message: Message<'AppendEntries'> };

/**
 * Applies backpressure to the entries that a follower receives, so that its log never takes the
 * space that it needs in order to take a snapshot and discard that log. Raft allows any message to be
 * delayed, and the leader's flow control does the rest. Heartbeats, votes and snapshots still pass.
 *
 * A follower without room stores what a leader without room accepts: entries that add no data. A voter
 * that the quorum needs also stores the others if they are new, because deletes may wait behind them.
 */
export class EntryGate {
  readonly #context: GateContext;
  readonly #gauges: SpaceGauges;
  readonly #deliver: (input: Input<'Received'>) => void;
  readonly #timer: Timer;
  /** Consecutive messages of one leader. */
  #held: Append[] = [];
  /** The delivered entries that the last measurement does not include, in log order. */
  #unmeasured: { readonly last: Index; readonly bytes: number }[] = [];
  #forwardedCommit: Index = 0;

  constructor(
    context: GateContext,
    gauges: SpaceGauges,
    deliver: (input: Input<'Received'>) => void,
  ) {
    this.#context = context;
    this.#gauges = gauges;
    this.#deliver = deliver;
    this.#timer = new Timer(context.clock, () => this.#release());
  }

  receive(input: Input<'Received'>): void {
    const { message } = input;
    const [held] = this.#held;
    if (message.kind === 'AppendEntries' && message.entries.length > 0) {
      if (held || this.#gauges.get('writable') < Infinity) return this.#hold(input as Append);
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
    // The leader sends a dropped message again.
    this.#held = bytes < this.#context.limits.pendingBytes ? [...earlier, input] : earlier;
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
    this.#gauges.set({ awaitedEntry: 0 });
  }

  /** Returns the first entries of a message, as many as fit. */
  #admit({ term, prev, entries }: Append['message'], commit: Index): readonly Entry[] {
    const gauges = this.#gauges;
    const measured = gauges.get('measuredIndex');
    this.#unmeasured = this.#unmeasured.filter(({ last }) => last > measured && last <= prev.index);
    const isNeeded = gauges.get('isNeeded') === 1 && commit <= prev.index + entries.length;
    const [writable, largestWrite] = [gauges.get('writable'), gauges.get('largestWrite')];
    let used = this.#unmeasured.reduce((sum, { bytes }) => sum + bytes, 0);
    const count = entries.findIndex((entry) => {
      const bytes = weigh([entry]);
      // Entries of an earlier term commit only together with a later one, so they cannot wait until
      // their predecessors are applied. Their leader has checked that they fit on a quorum.
      const isInherited = entry.term < term && entry.index > commit;
      const needed = (isInherited ? used / 2 : used) + bytes / 2;
      used += bytes;
      if (needed <= writable || (isNeeded && bytes > largestWrite)) return false;
      return gauges.get('isExhausted') === 1 || this.#mayGrow(entry);
    });
    return count === -1 ? entries : entries.slice(0, count);
  }

  #mayGrow(entry: Entry): boolean {
    if (entry.kind !== 'command') return false;
    if (!this.#context.isBuiltInMachine) return true;
    const request = decodeInPlace(payloadOf(entry), undefined, true);
    return isInvalid(request) || mayGrow(request) || amplifies(request, 'high');
  }

  #wait(next: Append, leaderCommit: Index): void {
    const { prev, entries } = next.message;
    if (!this.#timer.isPending) this.#timer.start(CHECK_MS.tight);
    this.#gauges.set({ awaitedEntry: weigh(entries.slice(0, 1)) });
    // The stored entries free their space only once they are applied, which needs the commit index.
    const commit = Math.min(leaderCommit, prev.index);
    if (commit === this.#forwardedCommit) return;
    this.#forwardedCommit = commit;
    this.#deliver({ ...next, message: { ...next.message, entries: [], commit } });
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
