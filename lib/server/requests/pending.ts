import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import type { Request, RequestId } from '../../protocol/client/request.ts';
import type { Index, Millis, NodeId, Term } from '../../raft/types.ts';
import type { Limits } from '../context.ts';
import type { Asker } from './reply-buffer.ts';

/** Reads have no effect; what the others may do is unknown once contact is lost. */
export type Kind = 'write' | 'read' | 'transfer' | 'change' | 'snapshot';

/** In the place of the id of a request that has its answer. */
const ANSWERED = -1;

/**
 * What waits for an answer as one: a run of plain requests, or a single request of any kind. The first goes by `token`,
 * and those behind it by the numbers that follow; in the log they lie side by side as well.
 */
export class Pending {
  readonly token: number;
  readonly asker: Asker;
  readonly asked: Request | FastPathBatch;
  readonly kind: Kind;
  /** When it arrived at this node. */
  readonly since: Millis;
  /** Brought forward once whoever it was forwarded to leads no more. */
  deadline: Millis;
  /** The node it was forwarded to, or null while it is ours to answer. */
  forwardedTo: NodeId | null = null;
  /** Of a read whose client asks a quorum itself: the term in which this node leads, which the reply has to name. */
  term: Term | null = null;
  /** The log index that the first became, or 0; and the one behind the last of them that may still be ours. */
  index: Index = 0;
  end: Index = 0;
  readonly count: number;
  readonly bytes: number;
  /** How many have no answer yet. */
  left: number;
  readonly #ids: RequestId[];

  constructor(
    token: number,
    asker: Asker,
    asked: Request | FastPathBatch,
    kind: Kind,
    since: Millis,
  ) {
    this.token = token;
    this.asker = asker;
    this.asked = asked;
    this.kind = kind;
    this.since = since;
    this.deadline = since + asked.timeoutMs;
    this.#ids = asked instanceof FastPathBatch ? asked.ids : [asked.id];
    this.count = this.#ids.length;
    this.bytes = asked instanceof FastPathBatch ? asked.bytes : asked.frame.length;
    this.left = this.count;
  }

  frame(place: number): Uint8Array {
    return this.asked instanceof FastPathBatch ? this.asked.request(place) : this.asked.frame;
  }

  /** What the client calls the request at `place`; null if that has its answer. */
  idAt(place: number): RequestId | null {
    const id = this.#ids[place] as RequestId;
    return id === ANSWERED ? null : id;
  }

  /** Notes that the request at `place` has its answer. */
  close(place: number): void {
    this.#ids[place] = ANSWERED;
    this.left -= 1;
  }
}

/**
 * Every unanswered request of a node, by token and by log index. Bounded: `hasRoom` says whether more may be taken.
 */
export class PendingTable {
  readonly #limits: Limits;
  /** By token, rising. Those that are closed go once they are half of them. */
  #all: Pending[] = [];
  #closed = 0;
  /** Those that are in the log, by index, rising. */
  readonly #placed: Pending[] = [];
  /** Requests without an answer, and the bytes of their frames. */
  size = 0;
  bytes = 0;
  #nextToken: number;

  /**
   * @param firstToken tokens count up from here. They must not repeat those of an earlier run of
   *   this node: a late answer of the leader to one of these would be taken for another's.
   */
  constructor(firstToken: number, limits: Limits) {
    this.#nextToken = firstToken;
    this.#limits = limits;
  }

  /** Whether `count` requests may be taken that have so many bytes together. One alone may be of any size. */
  hasRoom(count: number, bytes: number): boolean {
    const { pendingRequests, pendingBytes } = this.#limits;
    const needed = count === 1 ? 1 : bytes;
    return this.size + count <= pendingRequests && this.bytes + needed <= pendingBytes;
  }

  /** Names that this run of the node has not used before. @returns the first. */
  takeTokens(count = 1): number {
    const token = this.#nextToken;
    this.#nextToken += count;
    return token;
  }

  add(asker: Asker, asked: Request | FastPathBatch, kind: Kind, now: Millis): Pending {
    const count = asked instanceof FastPathBatch ? asked.ids.length : 1;
    const pending = new Pending(this.takeTokens(count), asker, asked, kind, now);
    this.#all.push(pending);
    this.size += count;
    this.bytes += pending.bytes;
    return pending;
  }

  /** Whose `token` is, unless all of it is answered. */
  find(token: number): Pending | null {
    let [low, high] = [0, this.#all.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#all[middle] as Pending).token > token) high = middle;
      else low = middle + 1;
    }
    const found = this.#all[low - 1];
    return found && found.left > 0 && token < found.token + found.count ? found : null;
  }

  /** The requests became the log entries from `index` on. */
  place(pending: Pending, index: Index): void {
    // what was there before is another's now, and has been answered
    while ((this.#placed.at(-1)?.index ?? 0) >= index) this.#placed.pop();
    pending.index = index;
    pending.end = index + pending.count;
    this.#placed.push(pending);
  }

  /**
   * Who waits for the entry at `index`, or else for the next one after it. Forgets those before it: indexes are asked
   * for as they are applied.
   */
  from(index: Index): Pending | null {
    const placed = this.#placed;
    let [first] = placed;
    while (first && first.end <= index) {
      placed.shift();
      [first] = placed;
    }
    return first ?? null;
  }

  close(pending: Pending, place: number): void {
    pending.close(place);
    this.size -= 1;
    if (pending.left > 0) return;
    this.bytes -= pending.bytes;
    while (this.#placed[0]?.left === 0) this.#placed.shift();
    this.#closed += 1;
    if (this.#closed * 2 < this.#all.length) return;
    this.#all = this.#all.filter(({ left }) => left > 0);
    this.#closed = 0;
  }

  filter(test: (pending: Pending) => boolean): readonly Pending[] {
    return this.#all.filter((pending) => pending.left > 0 && test(pending));
  }
}
