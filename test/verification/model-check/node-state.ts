import { createLeaderState } from '../../../lib/raft/leader.ts';
import type { Entry } from '../../../lib/raft/log/entry.ts';
import type { Envelope } from '../../../lib/raft/message.ts';
import type { LogWrite } from '../../../lib/raft/output.ts';
import type { Capacity } from '../../../lib/raft/state/capacity.ts';
import { createState } from '../../../lib/raft/state/init.ts';
import { createProgress, type Progress } from '../../../lib/raft/state/progress.ts';
import type { RaftRole, RaftState } from '../../../lib/raft/state/state.ts';
import type { Configuration, HardState, Index, NodeId, Term } from '../../../lib/raft/types.ts';
import { createLogState } from '../../unit/raft/builders.ts';
import { SETTINGS } from './bounds.ts';

/**
 * The immutable state of one node between turns, covering both the core and the disk. The search
 * can continue from it in many different ways.
 *
 * Time is abstracted away. Every timer has just started, except that followers have no recent
 * leader and a leader sent its last entries one heartbeat interval ago. This omits two behaviors: a
 * follower ignoring a candidate because of leader stickiness, and a leader ignoring an early
 * heartbeat reply. Neither has any effect, so both are equivalent to a delayed message.
 */
export type NodeState = {
  readonly id: NodeId;
  readonly hard: HardState;
  readonly log: readonly Entry[];
  readonly persisted: Index;
  readonly commit: Index;
  readonly applyingIndex: Index;
  readonly role: NodeRole;
  readonly capacity: Pick<Capacity, 'room' | 'held'>;
  readonly disk: ModelDisk;
  /** The pending disk jobs, oldest first. */
  readonly jobs: readonly DiskJob[];
  readonly crashes: number;
};

export type NodeRole =
  | { readonly name: 'follower'; readonly leader: NodeId | null }
  | { readonly name: 'precandidate' | 'candidate'; readonly votes: readonly ModelVote[] }
  | {
      readonly name: 'leader';
      readonly progress: readonly (readonly [NodeId, NodeProgress])[];
      readonly uncommittedBytes: number;
    };

export type ModelVote = readonly [voter: NodeId, granted: boolean];

export type NodeProgress = Pick<
  Progress,
  'mode' | 'match' | 'next' | 'probeSent' | 'loading' | 'inflight' | 'inflightBytes'
>;

/** The state that survives a crash. */
export type ModelDisk = { readonly hard: HardState; readonly log: readonly Entry[] };

/**
 * A write and the messages that wait for it. The epoch of its acknowledgement is relative to the
 * log's current epoch, so it is 0 or negative.
 */
export type DiskJob = { readonly write: LogWrite; readonly deferred: readonly OutgoingMessage[] };

/** A message to send and, for an acknowledgement, the term of the acknowledged entry. */
export type OutgoingMessage = { readonly envelope: Envelope; readonly ackedTerm: Term | null };

/** The clock reading of every state that `thaw` creates. */
const NOW = 1000;
/** Rounds matter only for reads, which are not modeled, so every heartbeat has the same round. */
export const ROUND = 1;
/** The epoch of every write whose entries may have been replaced since. */
const STALE_EPOCH = -1;

/** Creates a mutable `RaftState` from a node state, for one action. */
export function thaw(nodeState: NodeState, configuration: Configuration): RaftState {
  const { id, hard, log, persisted, applyingIndex, jobs } = nodeState;
  const durableLog = createLogState(log.slice(0, persisted));
  const configurations = [{ index: 0, configuration }];
  const initial = {
    id,
    configurations,
    settings: SETTINGS,
    seed: 1,
    hard,
    log: durableLog,
    now: NOW,
  };
  const state = createState({ ...initial, applied: applyingIndex });
  state.log.splice(log.slice(persisted), 0);
  state.log.takeUnwritten();
  state.commit = nodeState.commit;
  state.unpersistedSince = jobs.length > 0 ? NOW : null;
  Object.assign(state.capacity, nodeState.capacity);
  state.role = thawRole(nodeState, state);
  return state;
}

function thawRole({ role }: NodeState, state: RaftState): RaftRole {
  switch (role.name) {
    case 'follower':
      return { ...role, lastContactAt: Number.NEGATIVE_INFINITY };
    case 'precandidate':
    case 'candidate':
      return { name: role.name, votes: new Map(role.votes) };
    case 'leader':
      return {
        ...createLeaderState(state),
        progress: new Map(role.progress.map(([id, follower]) => [id, thawProgress(follower)])),
        round: ROUND,
        nextHeartbeatAt: NOW + SETTINGS.heartbeatMs,
        uncommittedBytes: role.uncommittedBytes,
      };
  }
}

function thawProgress(progress: NodeProgress): Progress {
  return {
    ...createProgress(progress.next, NOW),
    ...progress,
    inflight: [...progress.inflight],
    sentAt: NOW - SETTINGS.heartbeatMs,
    ackedAtRound: ROUND,
  };
}

/** The parts of a node state that are outside the core. */
export type NodeEnvironment = Pick<NodeState, 'disk' | 'jobs' | 'crashes'>;

/** Captures the immutable node state after a turn. */
export function freeze(state: RaftState, environment: NodeEnvironment): NodeState {
  const { id, hard, log, commit, applyingIndex } = state;
  return {
    id,
    hard,
    log: log.cached(1, log.last.index),
    persisted: log.persisted,
    commit,
    applyingIndex,
    role: freezeRole(state.role),
    capacity: { room: state.capacity.room, held: state.capacity.held },
    ...environment,
  };
}

function freezeRole(role: RaftRole): NodeRole {
  switch (role.name) {
    case 'follower':
      return { name: 'follower', leader: role.leader };
    case 'precandidate':
    case 'candidate':
      return { name: role.name, votes: [...role.votes].sort(([a], [b]) => a - b) };
    case 'leader': {
      const { uncommittedBytes } = role;
      const progress = [...role.progress].map(
        ([id, follower]) => [id, freezeProgress(follower)] as const,
      );
      return { name: 'leader', progress, uncommittedBytes };
    }
  }
}

function freezeProgress(progress: Progress): NodeProgress {
  const { mode, match, next, probeSent, loading, inflight, inflightBytes } = progress;
  return { mode, match, next, probeSent, loading, inflight, inflightBytes };
}

/**
 * Makes a job's epoch relative to the current one, because a thawed log starts again at epoch 0.
 */
export function rebaseEpoch({ write, deferred }: DiskJob, currentEpoch: number): DiskJob {
  const epoch = Math.max(STALE_EPOCH, write.onPersisted.epoch - currentEpoch);
  return { write: { ...write, onPersisted: { ...write.onPersisted, epoch } }, deferred };
}

/** Returns the disk after a write. The entries replace everything from their first index onward. */
export function applyWrite(disk: ModelDisk, { hard, entries }: LogWrite): ModelDisk {
  const from = entries[0]?.index ?? disk.log.length + 1;
  return { hard: hard ?? disk.hard, log: [...disk.log.slice(0, from - 1), ...entries] };
}

/** Returns the term of the entry at `index`, or 0 if there is none. */
export function termAt(log: readonly Entry[], index: Index): Term {
  return log[index - 1]?.term ?? 0;
}

/** Returns the state of a node that starts from `disk`, with entries up to `applied` applied. */
export function bootNode(id: NodeId, disk: ModelDisk, applied: Index, crashes: number): NodeState {
  return {
    id,
    hard: disk.hard,
    log: disk.log,
    persisted: disk.log.length,
    commit: applied,
    applyingIndex: applied,
    role: { name: 'follower', leader: null },
    capacity: { room: null, held: [] },
    disk,
    jobs: [],
    crashes,
  };
}
