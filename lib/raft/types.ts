/**
 * The basic types of Raft, as defined in Ongaro's thesis. Terms, indexes and IDs are safe integers.
 */

import type { Inlined } from '../util/inlined.ts';

/** A term number (thesis §3.3). It starts at 0, and each term has at most one leader. */
export type Term = number;
/** A log index. The first entry has index 1. */
export type Index = number;
/** A node ID: a positive integer that is unique within the cluster. */
export type NodeId = number;
/** A time or duration in fractional milliseconds. Times come from a monotonic clock. */
export type Millis = number;

/**
 * Uniquely identifies a log entry. Two logs that contain the same ID are identical up to that entry
 * (the Log Matching Property, thesis §3.5).
 */
export type EntryId = Inlined<{ readonly index: Index; readonly term: Term }>;

/** The ID of the position before the first entry, which all logs have in common. */
export const ORIGIN: EntryId = { index: 0, term: 0 };

/** The state that a node must persist in addition to its log (thesis §3.8). */
export type HardState = {
  readonly term: Term;
  /** The node that this node voted for in `term`, or null. */
  readonly vote: NodeId | null;
};

/** A cluster member and its endpoints, each in the form `tcp://HOST:PORT`. */
export type Member = Inlined<{
  readonly id: NodeId;
  /** The endpoint for messages from other nodes. */
  readonly peer: string;
  /** The endpoint for client requests. */
  readonly client: string;
  /** The endpoint on which the node publishes events to clients. */
  readonly events: string;
  /**
   * Identifies the member's data directory. A node that returns with the same ID but a different
   * incarnation has lost its votes and acknowledged entries. Null until a leader has heard from the
   * node.
   */
  readonly incarnation: number | null;
  /** The highest cluster version that the member supports. Absent until it has reported one. */
  readonly version?: number;
}>;

/**
 * The cluster membership. Elections and commits need a majority of `voters`. In a joint
 * configuration, `outgoing` holds the previous voters, and a majority of them is needed as well
 * (thesis §4.3). Otherwise, `outgoing` is empty.
 */
export type Configuration = Inlined<{
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  /**
   * Non-voting members, which only receive the log. A learner that is also in `outgoing` keeps
   * voting until the joint configuration ends.
   */
  readonly learners: readonly NodeId[];
  /** The learners that the leader promotes to voters once they have caught up (thesis §4.2.1). */
  readonly promoting: readonly NodeId[];
  /** The details of each node listed above. Quorum calculations do not use them. */
  readonly members: readonly Member[];
  /** The enabled cluster version (see membership/cluster-version.ts). Absent means version 1. */
  readonly version?: number;
  /**
   * The cluster ID (see membership/cluster-id.ts). Absent until the leader assigns one, shortly
   * after the first election.
   */
  readonly history?: number;
}>;

/** A configuration and the log index at which it takes effect. The initial one has index 0. */
export type ConfigurationAt = Inlined<{
  readonly index: Index;
  readonly configuration: Configuration;
}>;

/**
 * Returns true if a log that ends with `a` is at least as up to date as one that ends with `b`. The
 * higher term wins, and with equal terms the longer log wins (thesis §3.6.1).
 */
export function isUpToDate(a: EntryId, b: EntryId): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index);
}
