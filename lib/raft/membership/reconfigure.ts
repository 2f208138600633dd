import { assert } from '../../util/assert.ts';
import type { Draft, OnInput } from '../output.ts';
import { askAgain } from '../replication.ts';
import {
  adoptConfiguration,
  committedConfiguration,
  latestConfiguration,
} from '../state/configurations.ts';
import { unknownProgress } from '../state/progress.ts';
import { hasCommitted, type Leader, type RaftState } from '../state/state.ts';
import type { Configuration, NodeId } from '../types.ts';
import { endRounds, isCaughtUp, ROUNDS_MAX, startCatchUp } from './catch-up.ts';
import { applyChanges, type Change, withMore, withoutOutgoing } from './change.ts';
import { drawHistory, lacksHistory } from './cluster-id.ts';
import { encodeConfiguration } from './codec.ts';
import { isQuorum, isVoter, peersOf, votersOf } from './quorum.ts';

/**
 * Changes who takes part (thesis chapter 4). One change at a time:
 *
 *     change ─► joint entry ─► committed by both sets ─► final entry ─► committed: done
 *            └─► entry of learners or addresses only ────────────────► committed: done
 *
 * Each configuration is effective from the moment its entry is appended. The leader leaves a joint
 * one by itself, makes voters of the learners that are marked so once they have caught up, switches
 * on the version that all members speak (features.ts), and then gives the cluster its history.
 */
export const onReconfigured: OnInput<'Reconfigured'> = (state, { token, changes }, out) => {
  const leader = state.role;
  if (leader.name !== 'leader') return out.refuse([token], 'NotLeader');
  if (state.transfer !== null) return out.refuse([token], 'Transferring');
  const busy = whyBusy(state, leader, changes);
  if (busy !== null) return out.refuse([token], 'ConfigInProgress', busy);
  const now = state.configuration;
  for (const change of changes) {
    if (change.kind !== 'promote' || !now.learners.includes(change.id)) continue;
    if (isCaughtUp(state, leader, change.id)) continue;
    const why = `server ${change.id} has not caught up with the log: try again later, or let it be promoted when it has`;
    return out.refuse([token], 'NotReady', why);
  }
  const next = applyChanges(now, changes);
  if ('reason' in next) return out.refuse([token], next.reason, next.why);
  const stuck = whyStuck(state, leader, next);
  if (stuck !== null) return out.refuse([token], 'NotReady', stuck);
  if (next !== now) append(state, leader, next);
  const { index } = latestConfiguration(state);
  if (next === now) out.reconfigured.push({ token, index });
  else leader.change = { token, index };
};

/**
 * Why no change may begin now, or null. None may before an entry of the leader's own term is committed:
 * two leaders that each change a configuration the other has not seen could end up with majorities
 * that do not meet.
 */
function whyBusy(state: RaftState, leader: Leader, changes: readonly Change[]): string | null {
  if (!hasCommitted(state)) return 'this leader has not committed an entry of its term yet';
  const { index, configuration } = latestConfiguration(state);
  if (configuration.outgoing.length > 0 || index > state.commit) {
    return `the change at index ${index} is under way`;
  }
  const added = changes.flatMap((change) => (change.kind === 'add' ? [change.member.id] : []));
  const leaving = added.find((id) => leader.departing.has(id));
  if (leaving === undefined) return null;
  return `server ${leaving} is being told that it was removed: try again in a moment`;
}

/**
 * Why those who vote afterwards could decide nothing, or null. A configuration is effective once it is
 * appended, so one that has no majority would stop the cluster, and could not be taken back.
 */
function whyStuck(state: RaftState, leader: Leader, next: Configuration): string | null {
  if (next.outgoing.length === 0) return null;
  const since = state.now - state.settings.electionMsMax;
  const isHeard = (id: NodeId): boolean => {
    const progress = leader.progress.get(id);
    if (!progress) return id === state.id;
    // heardAt of who never answered this leader is when it began to ask
    const hasAnswered = progress.match > 0 || progress.round > 0;
    return hasAnswered && progress.heardAt > since;
  };
  if (isQuorum(next, isHeard)) return null;
  const silent = votersOf(next).filter((id) => !isHeard(id));
  return `of those that would vote no majority answers: start server ${silent.join()} first, or remove it`;
}

function append(state: RaftState, leader: Leader, configuration: Configuration): void {
  const payload = encodeConfiguration(configuration);
  leader.uncommittedBytes += state.log.append(state.hard.term, 'config', [{ payload }]);
  adoptConfiguration(state, configuration);
  followMembers(state, leader);
}

/** What a leader sees to once it knows what has become committed. */
export function mindMembership(state: RaftState, leader: Leader, out: Draft): void {
  endRounds(state, leader);
  const { index } = latestConfiguration(state);
  if (!hasCommitted(state) || index > state.commit) return;
  letGo(state, leader, out);
  if (leader.change !== null && state.configuration.outgoing.length === 0) {
    out.reconfigured.push({ token: leader.change.token, index });
    leader.change = null;
  }
  const next = whatFollows(state, leader, out);
  if (next !== null) append(state, leader, next);
}

/** The configuration that a leader has the cluster take by itself after the one that is committed, or null. */
function whatFollows(state: RaftState, leader: Leader, out: Draft): Configuration | null {
  const { configuration: now, id, transfer } = state;
  if (now.outgoing.length > 0) return withoutOutgoing(now);
  const more = withMore(now);
  if (more !== null) return more;
  if (lacksHistory(now)) return { ...now, history: drawHistory(state) };
  // whoever takes the office over goes on with them
  const isStaying = isVoter(now, id) && transfer === null;
  return now.promoting.length > 0 && isStaying ? promoted(state, leader, out) : null;
}

/** Makes voters of those that have caught up, and learners for good of those that never will. */
function promoted(state: RaftState, leader: Leader, out: Draft): Configuration | null {
  const { configuration: now } = state;
  const slow = leader.catchUps
    .filter(({ id, round }) => round > ROUNDS_MAX && now.promoting.includes(id))
    .map(({ id }) => id);
  if (slow.length > 0) {
    out.notices.push(
      `server ${slow.join()} has not caught up in ${ROUNDS_MAX} rounds: it stays a learner and does not vote`,
    );
    return { ...now, promoting: now.promoting.filter((id) => !slow.includes(id)) };
  }
  const ready = now.promoting.filter((id) => isCaughtUp(state, leader, id));
  const next = applyChanges(
    now,
    ready.map((id) => ({ kind: 'promote', id })),
  );
  assert(!('reason' in next), 'a learner can become a voter');
  return next === now ? null : next;
}

type Followers = Pick<Leader, 'progress' | 'catchUps' | 'departing'>;

/**
 * Everybody that a leader replicates to after its configuration changed. Who was removed is kept for
 * a while, so that it learns of it.
 */
function followMembers(state: RaftState, followers: Followers): void {
  const { configuration, id: self, log, now } = state;
  const { progress, departing } = followers;
  const isLearner = (id: NodeId): boolean => configuration.learners.includes(id);
  const catchUps = followers.catchUps.filter(({ id }) => isLearner(id));
  const peers = peersOf(configuration, self);
  for (const id of peers) {
    if (progress.has(id)) continue;
    progress.set(id, unknownProgress(log.last.index + 1, now));
    if (isLearner(id)) catchUps.push(startCatchUp(state, id, 0));
  }
  for (const id of progress.keys()) {
    if (!peers.includes(id) && !departing.has(id)) departing.set(id, null);
  }
  followers.catchUps = catchUps;
}

/**
 * The removal of some is committed: they are told so, and forgotten when the longest election timeout
 * has passed, whether they answer or not.
 */
function letGo(state: RaftState, leader: Leader, out: Draft): void {
  for (const [id, until] of leader.departing) {
    const progress = leader.progress.get(id);
    if (until === null && progress) {
      leader.departing.set(id, state.now + state.settings.electionMsMax);
      askAgain(state, id, progress, out);
    } else if (until !== null && until <= state.now) {
      leader.departing.delete(id);
      leader.progress.delete(id);
    }
  }
}

/** Whom a new leader replicates to: all members, and who is removed by a change that others began. */
export function inheritMembers(state: RaftState): Followers {
  const { id: self, log, now, configurations } = state;
  const followers: Followers = { progress: new Map(), catchUps: [], departing: new Map() };
  followMembers(state, followers);
  const { progress, departing } = followers;
  const past = configurations.slice(configurations.indexOf(committedConfiguration(state)));
  for (const id of past.flatMap(({ configuration }) => peersOf(configuration, self))) {
    if (progress.has(id)) continue;
    progress.set(id, unknownProgress(log.last.index + 1, now));
    departing.set(id, null);
  }
  return followers;
}
