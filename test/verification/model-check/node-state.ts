import { createLeaderState } from '../../../lib/raft/leader.ts';
import type { Entry } from '../../../lib/raft/log/entry.ts';
import type { Envelope } from '../../../lib/raft/message.ts';
import type { LogWrite } from '../../../lib/raft/output.ts';
import { createState } from '../../../lib/raft/state/init.ts';
import { createProgress, type Progress } from '../../../lib/raft/state/progress.ts';
import type { RaftRole, RaftState } from '../../../lib/raft/state/state.ts';
import type { Configuration, HardState, Index, NodeId, Term } from '../../../lib/raft/types.ts';
import { createLogState } from '../../unit/raft/builders.ts';
import { SETTINGS } from './bounds.ts';

/**
 * A still of a server between two turns: all that its core and its disk know, as values that never
 * change, so that one still can be gone on from in many ways.
 *
 * Time is left out. In a still everything has happened just now and every wait has just begun, but
 * that voters have heard of no leader for long, and that a leader sent its last entries a beat ago.
 * What is left out by that: a loyal voter that ignores a candidate, and an answer to a beat that
 * comes too early to mean anything. Both change nothing, like mail that is late.
 */
export type NodeState = {
  readonly id: NodeId;
  readonly hard: HardState;
  readonly log: readonly Entry[];
  readonly persisted: Index;
  readonly commit: Index;
  readonly applyingIndex: Index;
  readonly role: NodeRole;
  readonly disk: ModelDisk;
  /** What the disk still has to write, oldest first. */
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

/** What a crash leaves. */
export type ModelDisk = { readonly hard: HardState; readonly log: readonly Entry[] };

/** A write and the mail that rests on it. Its receipt's epoch counts from that of the log: 0 or older. */
export type DiskJob = { readonly write: LogWrite; readonly deferred: readonly OutgoingMessage[] };

/** Mail that vouches, and the term of the entry that it acknowledges; null if it does not. */
export type OutgoingMessage = { readonly envelope: Envelope; readonly proof: Term | null };

/** The moment of every still. */
const NOW = 1000;
/** Rounds are of use to reads only, and there are none: every beat is the first. */
export const ROUND = 1;
/** The epoch of a write that was overtaken, however long ago. */
const STALE_EPOCH = -1;

/** The state that `still` shows, for one turn. */
export function thaw(nodeState: NodeState, configuration: Configuration): RaftState {
  const { id, hard, log, persisted, applyingIndex, jobs } = nodeState;
  const image = createLogState(log.slice(0, persisted));
  const configurations = [{ index: 0, configuration }];
  const boot = { id, configurations, settings: SETTINGS, seed: 1, hard, log: image, now: NOW };
  const state = createState({ ...boot, applied: applyingIndex });
  state.log.splice(log.slice(persisted), 0);
  state.log.takeUnwritten();
  state.commit = nodeState.commit;
  state.unpersistedSince = jobs.length > 0 ? NOW : null;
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
        progress: new Map(role.progress.map(([id, one]) => [id, thawProgress(one)])),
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

/** What a still knows besides the state of the core. */
export type NodeEnvironment = Pick<NodeState, 'disk' | 'jobs' | 'crashes'>;

/** Takes the still of a state that a turn has left. */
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
      const progress = [...role.progress].map(([id, one]) => [id, freezeProgress(one)] as const);
      return { name: 'leader', progress, uncommittedBytes };
    }
  }
}

function freezeProgress(progress: Progress): NodeProgress {
  const { mode, match, next, probeSent, loading, inflight, inflightBytes } = progress;
  return { mode, match, next, probeSent, loading, inflight, inflightBytes };
}

/** A log that woke up counts its epochs from 0 again. */
export function rebaseEpoch({ write, deferred }: DiskJob, epochs: number): DiskJob {
  const epoch = Math.max(STALE_EPOCH, write.onPersisted.epoch - epochs);
  return { write: { ...write, onPersisted: { ...write.onPersisted, epoch } }, deferred };
}

/** The disk after a write: entries take the place of whatever was at or after the first of them. */
export function applyWrite(disk: ModelDisk, { hard, entries }: LogWrite): ModelDisk {
  const from = entries[0]?.index ?? disk.log.length + 1;
  return { hard: hard ?? disk.hard, log: [...disk.log.slice(0, from - 1), ...entries] };
}

/** The term of the entry at `index`, 0 if there is none. */
export function termAt(log: readonly Entry[], index: Index): Term {
  return log[index - 1]?.term ?? 0;
}

/** A server that has just started from `disk`, its database as far as `applied`. */
export function bootNode(id: NodeId, disk: ModelDisk, applied: Index, crashes: number): NodeState {
  return {
    id,
    hard: disk.hard,
    log: disk.log,
    persisted: disk.log.length,
    commit: applied,
    applyingIndex: applied,
    role: { name: 'follower', leader: null },
    disk,
    jobs: [],
    crashes,
  };
}
