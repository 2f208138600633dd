import type { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { FastGetResult, FastReplyWriter } from '../../protocol/client/fast-reply.ts';
import { MULTI_FRAME_BYTES_MAX } from '../../protocol/client/multi-request.ts';
import { type ErrorReply, peekReply, type Reply } from '../../protocol/client/request.ts';
import type { ForwardReply } from '../../protocol/peer/envelope.ts';
import type { Input } from '../../raft/input.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { FastPath } from '../../storage/state-machine.ts';
import type { ServiceWorld } from '../context.ts';
import type { TakeSnapshots } from '../snapshots/snapshotter.ts';
import type { Pending, PendingTable } from './pending.ts';
import type { Asker, Replies } from './reply-buffer.ts';
import type { RequestExceptions } from './request-exceptions.ts';

/** The world of the desk: what all its parts work with. */
export type DeskWorld = ServiceWorld & {
  readonly pending: PendingTable;
  readonly answers: Answers;
  readonly replies: Replies;
  readonly exceptions: RequestExceptions;
  readonly linked: Set<NodeId>;
  /** Hands an input to the core. */
  readonly submit: (input: Input) => void;
  /** Takes snapshots of this node; null if there are none. */
  readonly snapshotter: Pick<TakeSnapshots, 'take'> | null;
  /** Returns the latest Raft status, or null before the first turn. */
  readonly getStatus: () => RaftStatus | null;
};

const OK: Reply = { ok: true };
/** Replies to a run leave in pieces of about this size, so that packed frames keep theirs. */
const PIECE_BYTES = MULTI_FRAME_BYTES_MAX / 2;

/** Answers what is pending: each request once, whoever comes first with its answer. */
export class Answers {
  readonly #world: Pick<DeskWorld, 'clock' | 'counts' | 'exceptions'>;
  // used for each request, where every step to them shows
  readonly #pending: PendingTable;
  readonly #replies: Replies;
  readonly #plain = new FastReplyWriter();
  readonly #found = new FastGetResult();
  /** How many replies are in `#plain`. */
  #written = 0;

  constructor(world: Pick<DeskWorld, 'clock' | 'counts' | 'exceptions' | 'pending' | 'replies'>) {
    this.#world = world;
    this.#pending = world.pending;
    this.#replies = world.replies;
  }

  /** Tells all from `from` to before `to` the same that have no answer yet. @returns the bytes of it. */
  give(pending: Pending, reply: Reply | ErrorReply, from = 0, to = pending.count): number {
    const { left } = pending;
    let bytes = 0;
    for (let place = from; place < to; place += 1) {
      const id = pending.idAt(place);
      if (id === null) continue;
      // Encoding comes first: if it throws, the request is still open for an error reply.
      bytes += this.#replies.reply(pending.asker, id, reply, place);
      this.#pending.close(pending, place);
    }
    this.#count(pending, reply, left - pending.left);
    return bytes;
  }

  /** Of a run of puts `count` became writes of the database, from the one at `place` on. */
  written(pending: Pending, place: number, count: number, rev: number): void {
    const left = pending.left;
    for (let i = 0; i < count; i += 1) {
      const id = pending.idAt(place + i);
      if (id === null) continue;
      this.#plain.writePut(id as number, rev + i, pending.index + place + i);
      this.#close(pending, place + i);
    }
    this.#pass(pending.asker);
    this.#count(pending, OK, left - pending.left);
  }

  /** Reads what a run of gets asks for, until that makes `bytesMax`. @returns the bytes. */
  read(pending: Pending, run: FastPathBatch, keys: FastPath, bytesMax: number): number {
    const { count } = pending;
    let served = 0;
    let bytes = 0;
    for (let place = 0; place < count && bytes < bytesMax; place += 1) {
      const id = pending.idAt(place);
      if (id === null) continue;
      const before = this.#plain.size;
      try {
        if (keys.find(run.key(place), this.#found)) {
          this.#plain.writeFound(id as number, this.#found, keys.rev);
        } else this.#plain.writeNotFound(id as number, keys.rev);
      } catch (error) {
        bytes += this.give(pending, this.#world.exceptions.report(error, 'get'), place, place + 1);
        continue;
      }
      bytes += this.#plain.size - before;
      served += 1;
      this.#close(pending, place);
    }
    this.#pass(pending.asker);
    this.#count(pending, OK, served);
    return bytes;
  }

  /** Hands over what the leader answers to what was forwarded to it. */
  onAnswer(from: NodeId, { items: answers }: ForwardReply): void {
    for (const { internalId, frame } of answers) {
      const pending = this.#pending.find(internalId);
      // it may be answered already, because its time was up
      if (pending?.forwardedTo !== from) continue;
      const place = internalId - pending.token;
      if (pending.idAt(place) === null) continue;
      this.#pending.close(pending, place);
      if (this.#world.counts) this.#count(pending, peekReply(frame), 1);
      this.#replies.pass(pending.asker, frame);
    }
  }

  /** The reply to the request at `place` is written. Another node gets each with its token. */
  #close(pending: Pending, place: number): void {
    const { asker } = pending;
    this.#pending.close(pending, place);
    this.#written += 1;
    if (asker.kind === 'node' || this.#plain.size >= PIECE_BYTES) this.#pass(asker, place);
  }

  /** Hands over the replies that were written since the last time. */
  #pass(asker: Asker, place = 0): void {
    if (this.#written === 0) return;
    this.#replies.pass(asker, this.#plain.flush(), this.#written, place);
    this.#written = 0;
  }

  /** For the metrics: once for each request, at the node that it came to. */
  #count({ asker, asked, since }: Pending, reply: Reply | ErrorReply, times: number): void {
    if (asker.kind !== 'client' || times === 0) return;
    const { counts, clock } = this.#world;
    counts?.requests.recordReply(asked.op, reply, clock.now() - since, times);
  }
}
