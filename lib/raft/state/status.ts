import type { Inlined } from '../../util/inlined.ts';
import type { Configuration, ConfigurationAt, Index, NodeId, Term } from '../types.ts';
import type { CatchUp } from './progress.ts';

export type RoleName = Inlined<'follower' | 'precandidate' | 'candidate' | 'leader'>;

/**
 * The externally visible status of a node. A turn that changes nothing returns the same object, so
 * consumers can compare by identity.
 */
export type RaftStatus = Inlined<{
  readonly id: NodeId;
  readonly role: RoleName;
  readonly term: Term;
  readonly leader: NodeId | null;
  readonly commit: Index;
  /** True on a leader that has committed an entry of its term, so `commit` covers earlier terms. */
  readonly hasCommitted: boolean;
  /**
   * True on a leader whose entries and replies have not reached a quorum for two maximum election
   * timeouts, although its heartbeats may. Unless that changes, it steps down after a third.
   */
  readonly isReplicationStalled: boolean;
  /** The first log index that has not been compacted. */
  readonly first: Index;
  /** The index of the last log entry. */
  readonly last: Index;
  /** The last index of the newest durable snapshot, or 0 if there is none. */
  readonly snapshot: Index;
  /** The effective configuration: the latest one in the log, whether committed or not. */
  readonly configuration: Configuration;
  /** The log index of the effective configuration. */
  readonly configurationIndex: Index;
  /** All configurations that the log can still revert to, with their log indexes. */
  readonly configurations: readonly ConfigurationAt[];
  /** On a leader, the learners that have not caught up yet. Updated once per catch-up round. */
  readonly catchingUp: readonly CatchUp[];
  /** True if a committed configuration excludes this node and an earlier one included it. */
  readonly isRemoved: boolean;
}>;
