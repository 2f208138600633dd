import type { Message } from '../message.ts';
import type { Index, NodeId, Term } from '../types.ts';

/**
 * What a node's disk and state machine can take, and the messages that wait for them (see log-room.ts
 * and learner.ts). The lists are immutable.
 */
export type Capacity = {
  /** The result of the last disk measurement, or null while there is ample room. */
  room: LogRoom | null;
  /** Consecutive messages of the current leader that wait for room. */
  held: readonly HeldAppend[];
  /** The appended entries that the last measurement does not include, in log order. */
  unmeasured: readonly { readonly last: Index; readonly bytes: number }[];
  /** The highest index that a learner has applied with disk space to spare. */
  readyIndex: Index;
  /** The acknowledgements that wait for `readyIndex`, oldest first. */
  delayedAcks: readonly DelayedAck[];
};

/**
 * `writable` assumes small values. A large value needs no journal and fills its pages, so one write may
 * be this many times as large.
 */
export const LARGE_WRITE_FACTOR = 2;

/** The room that a disk has for the log. All sizes are in bytes. */
export type LogRoom = {
  /** The size of the entries after `measuredIndex` that a follower may store. */
  readonly writable: number;
  readonly measuredIndex: Index;
  /** The largest entry that would fit after the node has reclaimed its garbage. */
  readonly largestWrite: number;
  /** True if the log has used up its reserve, so that not even a delete fits. */
  readonly isExhausted: boolean;
  /** True if this node is a voter, and no quorum has room without it. */
  readonly isNeeded: boolean;
};

/** What an entry asks of the disk. The runtime measures it, because the core reads no commands. */
export type EntryCost = { readonly bytes: number; readonly addsData: boolean };

export type HeldAppend = Omit<Message<'AppendEntries'>, 'kind'> & {
  readonly from: NodeId;
  readonly costs: readonly EntryCost[];
};

/** An acknowledgement of `index`, which is due once the learner is ready up to `dueIndex`. */
export type DelayedAck = {
  readonly to: NodeId;
  readonly term: Term;
  readonly index: Index;
  readonly dueIndex: Index;
};

/** Creates the capacity of a node whose runtime has reported no limit. */
export function createCapacity(): Capacity {
  const readyIndex = Number.POSITIVE_INFINITY;
  return { room: null, held: [], unmeasured: [], readyIndex, delayedAcks: [] };
}
