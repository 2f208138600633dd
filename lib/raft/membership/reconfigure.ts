import { assert } from '../../util/assert.ts';
import type { InputHandler, OutputBuilder } from '../output.ts';
import { sendEmptyAppend } from '../replication.ts';
import {
  adoptConfiguration,
  committedConfiguration,
  latestConfiguration,
} from '../state/configurations.ts';
import { createProgress, type Progress } from '../state/progress.ts';
import { hasCommitted, type Leader, type RaftState } from '../state/state.ts';
import type { Configuration, Index, NodeId } from '../types.ts';
import {
  advanceCatchUps,
  CATCH_UP_ROUNDS_MAX,
  isBehind,
  isCaughtUp,
  startCatchUp,
} from './catch-up.ts';
import { applyChanges, leaveJoint, type MembershipChange } from './change.ts';
import { generateClusterId, needsClusterId } from './cluster-id.ts';
import { raiseClusterVersion } from './cluster-version.ts';
import { encodeConfiguration } from './codec.ts';
import { isQuorum, isVoter, peersOf, votersOf } from './quorum.ts';

/**
 * Starts a membership change (thesis chapter 4). Only one change runs at a time:
 *
 *     voters change  ─► C_old,new ─► committed by both majorities ─► C_new ─► committed: done
 *     other changes  ─► C_new (learners or addresses only) ───────────────► committed: done
 *
 * A configuration takes effect as soon as its entry is appended, not when it is committed (thesis
 * §4.1). `advanceMembership` performs the remaining steps.
 */
export const onReconfigureRequested: InputHandler<'ReconfigureRequested'> = (
  state,
  { requestId, changes, minIndex },
  out,
) => {
  const leader = state.role;
  if (leader.name !== 'leader') return out.reject([requestId], 'NotLeader');
  if (state.transfer !== null) return out.reject([requestId], 'Transferring');
  const inProgressError = checkNoChangeInProgress(state, leader, changes);
  if (inProgressError !== null) return out.reject([requestId], 'ConfigInProgress', inProgressError);
  const current = state.configuration;
  for (const change of changes) {
    if (change.kind !== 'promote' || !current.learners.includes(change.id)) continue;
    if (isCaughtUp(state, leader, change.id)) continue;
    const detail =
      `node ${change.id} has not caught up with the log; retry later, ` +
      'or add it as a voter so that it is promoted automatically';
    return out.reject([requestId], 'NotReady', detail);
  }
  const next = applyChanges(current, changes);
  if ('reason' in next) return out.reject([requestId], next.reason, next.detail);
  const error = checkNewQuorum(state, leader, next, minIndex);
  if (error !== null) return out.reject([requestId], error.reason, error.detail);
  if (next !== current) appendConfiguration(state, leader, next);
  const { index } = latestConfiguration(state);
  if (next === current) out.reconfigured.push({ requestId, index });
  else leader.change = { requestId, index };
};

/**
 * Returns the reason a change cannot start yet, or null if it can.
 *
 * A new leader must first commit an entry of its own term. Otherwise, it could be unaware of a
 * change that an earlier leader started, and the two configurations could have majorities that do
 * not overlap.
 */
function checkNoChangeInProgress(
  state: RaftState,
  leader: Leader,
  changes: readonly MembershipChange[],
): string | null {
  if (!hasCommitted(state))
    return 'the leader has not committed an entry in its term yet; retry shortly';
  const { index, configuration } = latestConfiguration(state);
  if (configuration.outgoing.length > 0 || index > state.commit) {
    return `the membership change at index ${index} is still in progress; retry when it completes`;
  }
  const addedIds = changes.flatMap((change) => (change.kind === 'add' ? [change.member.id] : []));
  const departingId = addedIds.find((id) => leader.departing.has(id));
  if (departingId === undefined) return null;
  return `the removal of node ${departingId} is still in progress; retry shortly`;
}

/**
 * Returns an error if the nodes that can accept entries would not form a quorum of `next`, or null if
 * they would. A configuration takes effect when it is appended, so one without a quorum would halt
 * the cluster and could not be undone. A follower that is behind `minIndex` replies to heartbeats,
 * but may never catch up, as when its disk is too small.
 */
function checkNewQuorum(
  state: RaftState,
  leader: Leader,
  next: Configuration,
  minIndex: Index | undefined,
): { readonly reason: 'NotReady' | 'QuorumBehind'; readonly detail: string } | null {
  if (next.outgoing.length === 0) return null;
  const hasQuorumWithout = (ids: readonly NodeId[]): boolean =>
    isQuorum(next, (id) => !ids.includes(id));
  const unresponsive = votersOf(next).filter((id) => !isResponsive(state, leader, id));
  if (!hasQuorumWithout(unresponsive)) {
    const detail =
      'the new configuration would have no reachable quorum; ' +
      `start or remove node ${unresponsive.join()} first`;
    return { reason: 'NotReady', detail };
  }
  if (minIndex === undefined) return null;
  const behind = votersOf(next).filter(
    (id) => !unresponsive.includes(id) && isBehind(leader, id, minIndex),
  );
  if (hasQuorumWithout([...unresponsive, ...behind])) return null;
  const detail =
    `the new configuration would need node ${behind.join()} for a quorum, but that node is ` +
    'behind; retry when it has caught up, free up space if its disk is full, or remove it first';
  return { reason: 'QuorumBehind', detail };
}

function isResponsive(state: RaftState, leader: Leader, id: NodeId): boolean {
  const progress = leader.progress.get(id);
  if (!progress) return id === state.id;
  // `lastContactAt` is initialized when replication starts, so it alone does not prove a reply.
  return hasReplied(progress) && progress.lastContactAt > state.now - state.settings.electionMsMax;
}

function hasReplied(progress: Progress | undefined): boolean {
  return progress !== undefined && (progress.match > 0 || progress.round > 0);
}

function appendConfiguration(state: RaftState, leader: Leader, configuration: Configuration): void {
  const payload = encodeConfiguration(configuration);
  leader.uncommittedBytes += state.log.append(state.hard.term, 'config', [{ payload }]);
  adoptConfiguration(state, configuration);
  syncProgress(state, leader);
}

/**
 * Continues membership changes after the commit index has been updated. Once the latest
 * configuration is committed, the leader reports the completed change and appends the next
 * automatic one, if any.
 */
export function advanceMembership(state: RaftState, leader: Leader, out: OutputBuilder): void {
  advanceCatchUps(state, leader);
  const { index } = latestConfiguration(state);
  if (!hasCommitted(state) || index > state.commit) return;
  advanceRemovals(state, leader, out);
  if (leader.change !== null && state.configuration.outgoing.length === 0) {
    out.reconfigured.push({ requestId: leader.change.requestId, index });
    leader.change = null;
  }
  const next = nextAutomaticChange(state, leader, out);
  if (next !== null) appendConfiguration(state, leader, next);
}

/**
 * Returns the next configuration that the leader appends without a request, or null. In order of
 * priority, the leader leaves a joint configuration, raises the cluster version, assigns the
 * cluster ID, and promotes learners.
 */
function nextAutomaticChange(
  state: RaftState,
  leader: Leader,
  out: OutputBuilder,
): Configuration | null {
  const { configuration: current, id, transfer } = state;
  if (current.outgoing.length > 0) return leaveJoint(current);
  const upgraded = raiseClusterVersion(current, id, (peer) =>
    hasReplied(leader.progress.get(peer)),
  );
  if (upgraded !== null) return upgraded;
  if (needsClusterId(current)) return { ...current, history: generateClusterId(state) };
  // A leader that is about to step down leaves promotions to its successor.
  const isStaying = isVoter(current, id) && transfer === null;
  return current.promoting.length > 0 && isStaying ? promoteLearners(state, leader, out) : null;
}

/**
 * Returns a configuration that cancels the promotion of learners that are too slow or, if there are
 * none, promotes those that have caught up. Returns null if there is nothing to do.
 */
function promoteLearners(
  state: RaftState,
  leader: Leader,
  out: OutputBuilder,
): Configuration | null {
  const { configuration: current } = state;
  const slowLearners = leader.catchUps
    .filter(({ id, round }) => round > CATCH_UP_ROUNDS_MAX && current.promoting.includes(id))
    .map(({ id }) => id);
  if (slowLearners.length > 0) {
    out.warnings.push(
      `node ${slowLearners.join()} did not catch up within ${CATCH_UP_ROUNDS_MAX} rounds ` +
        'and remains a non-voting learner',
    );
    return { ...current, promoting: current.promoting.filter((id) => !slowLearners.includes(id)) };
  }
  const caughtUpLearners = current.promoting.filter((id) => isCaughtUp(state, leader, id));
  const next = applyChanges(
    current,
    caughtUpLearners.map((id) => ({ kind: 'promote', id })),
  );
  assert(!('reason' in next), 'promoting a learner must be a valid change');
  return next === current ? null : next;
}

type Followers = Pick<Leader, 'progress' | 'catchUps' | 'departing'>;

/**
 * Updates the leader's replication state to match the current configuration. A removed node stays
 * in `departing` until `advanceRemovals` drops it, so that it can learn of its removal.
 */
function syncProgress(state: RaftState, followers: Followers): void {
  const { configuration, id: self, log, now } = state;
  const { progress, departing } = followers;
  const isLearner = (id: NodeId): boolean => configuration.learners.includes(id);
  const catchUps = followers.catchUps.filter(({ id }) => isLearner(id));
  const peers = peersOf(configuration, self);
  for (const id of peers) {
    if (progress.has(id)) continue;
    progress.set(id, createProgress(log.last.index + 1, now));
    if (isLearner(id)) catchUps.push(startCatchUp(state, id, 0));
  }
  for (const id of progress.keys()) {
    if (!peers.includes(id) && !departing.has(id)) departing.set(id, null);
  }
  followers.catchUps = catchUps;
}

/**
 * Notifies removed nodes that their removal is committed. The leader stops replicating to them
 * after the maximum election timeout, whether or not they reply.
 */
function advanceRemovals(state: RaftState, leader: Leader, out: OutputBuilder): void {
  for (const [id, replicateUntil] of leader.departing) {
    const progress = leader.progress.get(id);
    if (replicateUntil === null && progress) {
      leader.departing.set(id, state.now + state.settings.electionMsMax);
      sendEmptyAppend(state, id, progress, out);
    } else if (replicateUntil !== null && replicateUntil <= state.now) {
      leader.departing.delete(id);
      leader.progress.delete(id);
    }
  }
}

/**
 * Creates a new leader's replication state for its followers. It covers all other members, as well
 * as nodes that are being removed by an uncommitted change from an earlier leader.
 */
export function initFollowers(state: RaftState): Followers {
  const { id: self, log, now, configurations } = state;
  const followers: Followers = { progress: new Map(), catchUps: [], departing: new Map() };
  syncProgress(state, followers);
  const { progress, departing } = followers;
  const sinceCommitted = configurations.slice(
    configurations.indexOf(committedConfiguration(state)),
  );
  for (const id of sinceCommitted.flatMap(({ configuration }) => peersOf(configuration, self))) {
    if (progress.has(id)) continue;
    progress.set(id, createProgress(log.last.index + 1, now));
    departing.set(id, null);
  }
  return followers;
}
