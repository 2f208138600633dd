import { holdsLease } from '../../../lib/raft/leader-lease.ts';
import { payloadOf } from '../../../lib/raft/log/entry.ts';
import { decodeClock } from '../../../lib/raft/log-clock.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { Millis, NodeId, Term } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { isQuorum } from './members.ts';

/** Clock entries record whole milliseconds. The remainder carries over to the next entry. */
const ROUNDING_MS = 1;

/**
 * Checks that log time neither stalls nor runs ahead, so that no TTL expires early.
 * A leader's clock entry must record all the time that has elapsed on its own clock since the
 * latest of these events: its process started, it wrote a clock entry or a snapshot, or it received
 * another leader's no-op entry.
 */
export class LogTimeChecker {
  /** The time on the node's clock up to which the log has recorded elapsed time. */
  #accountedUntil: Millis;
  /**
   * The term in which the node was leader before this turn. Entries of that term are its own, even
   * if it writes them in the turn in which it steps down.
   */
  #leaderTerm: Term | null = null;

  /** @param now the node's clock when its process starts. */
  constructor(now: Millis = 0) {
    this.#accountedUntil = now;
  }

  checkTurn(id: NodeId, { state: { now, role, hard }, write }: Output): void {
    if (role.name === 'leader') this.#leaderTerm = hard.term;
    if (write?.base) this.#accountedUntil = now;
    for (const entry of write?.entries ?? []) {
      const isOwn = entry.term === this.#leaderTerm;
      if (entry.kind === 'clock' && isOwn) {
        const ms = decodeClock(payloadOf(entry));
        const elapsed = now - this.#accountedUntil;
        const isAccurate = ms <= elapsed && ms > elapsed - ROUNDING_MS;
        invariant(
          isAccurate,
          `n${id} appended a clock entry of ${ms} ms, but ${elapsed} ms had elapsed`,
        );
        this.#accountedUntil += ms;
      } else if (entry.kind === 'clock' || (entry.kind === 'noop' && !isOwn))
        this.#accountedUntil = now;
    }
    if (role.name !== 'leader') this.#leaderTerm = null;
  }
}

/** A node's Raft state, which is null while it is down, and the clock of its host. */
export type TimedNode = {
  readonly id: NodeId;
  readonly state: RaftState | null;
  readonly host: { readonly aheadMs: Millis; now(): Millis };
};

/**
 * Checks that no quorum could elect another leader while this node holds a leader lease. Each node
 * is judged by its own clock (thesis §6.4.1). A node that is down does not count, because it
 * withholds its vote for an election timeout after it restarts.
 *
 * @param nodes the nodes whose votes count.
 * @param duplicates the second process of each node that has one. Both reply with the same node ID
 * and incarnation, so a lease that a running duplicate has granted counts as the node's own.
 */
export function checkLeaderLease(
  { id, state }: TimedNode,
  nodes: readonly TimedNode[],
  duplicates: ReadonlyMap<NodeId, TimedNode>,
): void {
  if (state?.role.name !== 'leader' || !holdsLease(state, state.role)) return;
  const successor = nodes.find(
    (node) => node.state?.role.name === 'leader' && node.state.hard.term > state.hard.term,
  );
  invariant(!successor, `n${id} holds a leader lease although n${successor?.id} has replaced it`);
  const isFree = (node: TimedNode): boolean => {
    const duplicate = duplicates.get(node.id);
    return canVote(node) && (!duplicate?.state || canVote(duplicate));
  };
  const freeVoters = nodes.filter((node) => node.id !== id && isFree(node));
  const canElect = isQuorum(state.configuration, (voter) =>
    freeVoters.some((node) => node.id === voter),
  );
  invariant(!canElect, `n${id} holds a leader lease while a quorum could elect another leader`);
}

/**
 * Returns true if the node could vote for another candidate: it has no recent leader, or it has
 * granted no lease, so that a closed connection would be enough.
 */
function canVote({ state, host }: TimedNode): boolean {
  // A busy node cannot vote until its current task finishes.
  if (state === null || host.aheadMs > 0) return false;
  const { role, settings, failover } = state;
  if (role.name !== 'follower') return true;
  return (
    host.now() - Math.min(role.lastContactAt, failover.leaseGrantedAt) >= settings.electionMsMin
  );
}
