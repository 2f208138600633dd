import { holdsLease } from '../../raft/leader-lease.ts';
import { payloadOf } from '../../raft/log/entry.ts';
import { decodeClock } from '../../raft/log-clock.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId, Term } from '../../raft/types.ts';
import type { SimNode } from '../env/node.ts';
import { invariant } from '../violation.ts';
import { isQuorum } from './members.ts';

/** Less than a ms is left for the next entry of time. */
const ROUNDING_MS = 1;

/**
 * Judges that log time neither stands still nor runs ahead for who has seen time pass: whoever leads writes down
 * all that has passed, by its own clock, since it got the last entry that marks a moment, or since its process
 * began, whoever has led meanwhile or nobody. So nothing that lives by log time ends too soon.
 */
export class LogTimeChecker {
  #accountedUntil: Millis;
  /** The term that it led before this turn: what it writes of that is its own, also in its last turn as leader. */
  #leaderTerm: Term | null = null;

  /** @param now by the clock of a process that begins. */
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

/**
 * While a leader may read by its lease, those that are free to vote for another are not enough to elect
 * one, each by its own clock (thesis §6.4.1). Who is down will be loyal when it is back.
 *
 * @param servers those whose votes count.
 */
export function checkLeaderLease({ id, state }: SimNode, nodes: readonly SimNode[]): void {
  if (state?.role.name !== 'leader' || !holdsLease(state, state.role)) return;
  const available = nodes.filter((node) => node.id !== id && canVote(node));
  const canElect = isQuorum(state.configuration, (voter) =>
    available.some((node) => node.id === voter),
  );
  invariant(!canElect, `n${id} holds a leader lease while a quorum could elect another leader`);
}

/** True if it has not heard a leader so lately that it would not vote for another. */
function canVote({ state, host }: SimNode): boolean {
  // who is busy votes for nobody before that is over
  if (state === null || host.aheadMs > 0) return false;
  const { role, settings } = state;
  return role.name !== 'follower' || host.now() - role.lastContactAt >= settings.electionMsMin;
}
