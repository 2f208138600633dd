import { type Entry, payloadOf } from '../../../lib/raft/log/entry.ts';
import type { NodeId, Term } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { type NodeState, termAt } from './node-state.ts';

/** A committed entry. `by` is the term of the leader that committed it. */
export type CommittedEntry = { readonly term: Term; readonly value: number; readonly by: Term };

/** The facts about earlier steps that are needed to check the next one. */
export type SafetyHistory = {
  /** The leader of each term, starting with term 1, or 0 for a term without a leader. */
  readonly leaders: readonly NodeId[];
  readonly committed: readonly CommittedEntry[];
};

export const EMPTY_HISTORY: SafetyHistory = { leaders: [], committed: [] };

/**
 * Checks one node's step against the safety properties that involve several nodes or earlier steps
 * (thesis figure 3.2).
 *
 * @param nodes All nodes after the step.
 * @returns The history including this step.
 * @throws {InvariantViolation}
 */
export function checkSafety(
  history: SafetyHistory,
  before: NodeState,
  after: NodeState,
  nodes: readonly NodeState[],
): SafetyHistory {
  for (const other of nodes) if (other.id !== after.id) checkLogMatching(after, other);
  let { leaders, committed } = history;
  if (after.role.name === 'leader') {
    const { term } = after.hard;
    const knownLeader = leaders[term - 1] ?? 0;
    if (knownLeader !== after.id) {
      invariant(
        knownLeader === 0,
        `election safety: n${knownLeader} and n${after.id} both lead term ${term}`,
      );
      checkLeaderCompleteness(after, committed);
      leaders = Array.from({ length: Math.max(term, leaders.length) }, (_, i) =>
        i === term - 1 ? after.id : (leaders[i] ?? 0),
      );
    }
  }
  if (after.commit > before.commit) {
    if (after.commit > committed.length) {
      checkCommitQuorum(after, nodes);
      committed = [...committed, ...newlyCommitted(after, committed.length)];
    }
    for (let index = before.commit + 1; index <= after.commit; index += 1) {
      checkHasCommitted(after, after.log, index, committed, 'its log');
    }
  }
  for (let index = before.applyingIndex + 1; index <= after.applyingIndex; index += 1) {
    invariant(
      index <= committed.length,
      `n${after.id} applies index ${index}, which is not committed`,
    );
    checkHasCommitted(after, after.disk.log, index, committed, 'state machine safety: its disk');
  }
  return leaders === history.leaders && committed === history.committed
    ? history
    : { leaders, committed };
}

/** Checks that two logs with an entry of the same index and term are identical up to that entry. */
function checkLogMatching(a: NodeState, b: NodeState): void {
  let index = Math.min(a.log.length, b.log.length);
  while (index > 0 && termAt(a.log, index) !== termAt(b.log, index)) index -= 1;
  for (; index > 0; index -= 1) {
    const isEqual = haveSameEntry(a, b, index);
    invariant(
      isEqual,
      `log matching: n${a.id} and n${b.id} differ at ${index}, before an equal entry`,
    );
  }
}

function haveSameEntry(a: NodeState, b: NodeState, index: number): boolean {
  const [entryA, entryB] = [a.log[index - 1], b.log[index - 1]];
  if (entryA === entryB) return true;
  return (
    !!entryA && !!entryB && entryA.term === entryB.term && commandOf(entryA) === commandOf(entryB)
  );
}

/** Checks that a new leader has every entry that was committed in an earlier term. */
function checkLeaderCompleteness(leader: NodeState, committed: readonly CommittedEntry[]): void {
  const { term } = leader.hard;
  const source = `leader completeness: its log, leader of term ${term},`;
  for (let index = 1; index <= committed.length; index += 1) {
    if ((committed[index - 1]?.by ?? 0) >= term) return;
    checkHasCommitted(leader, leader.log, index, committed, source);
  }
}

function checkCommitQuorum(leader: NodeState, nodes: readonly NodeState[]): void {
  const { id, commit, log, role } = leader;
  invariant(
    role.name === 'leader',
    `n${id} commits ${commit} before any leader did, although it is a ${role.name}`,
  );
  const nodesWithEntries = nodes.filter(({ disk }) =>
    log.slice(0, commit).every(({ term }, i) => termAt(disk.log, i + 1) === term),
  );
  invariant(
    2 * nodesWithEntries.length > nodes.length,
    `n${id} commits ${commit}, which is not on the disks of a quorum`,
  );
}

function newlyCommitted(
  { log, commit, hard }: NodeState,
  knownCommit: number,
): readonly CommittedEntry[] {
  return log
    .slice(knownCommit, commit)
    .map((entry) => ({ term: entry.term, value: commandOf(entry), by: hard.term }));
}

function checkHasCommitted(
  { id }: NodeState,
  log: NodeState['log'],
  index: number,
  committed: readonly CommittedEntry[],
  source: string,
): void {
  const expected = committed[index - 1];
  const entry = log[index - 1];
  const hasEntry =
    !!expected && !!entry && entry.term === expected.term && commandOf(entry) === expected.value;
  invariant(
    hasEntry,
    `n${id}: ${source} does not hold the committed entry ${index}/${expected?.term}`,
  );
}

/** Returns the value that a client proposed, or 0 for a no-op entry. */
export function commandOf(entry: Entry): number {
  return entry.kind === 'noop' ? 0 : (payloadOf(entry)[0] ?? 0);
}
