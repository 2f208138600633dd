import { holdsLease } from '../../raft/leader-lease.ts';
import { payloadOf } from '../../raft/log/entry.ts';
import { decodeClock } from '../../raft/log-clock.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId, Term } from '../../raft/types.ts';
import type { SimServer } from '../env/node.ts';
import { rule } from '../violation.ts';
import { isEnough } from './members.ts';

/** Less than a ms is left for the next entry of time. */
const ROUNDING_MS = 1;

/**
 * Judges that log time neither stands still nor runs ahead for who has seen time pass: whoever leads writes down
 * all that has passed, by its own clock, since it got the last entry that marks a moment, or since its process
 * began, whoever has led meanwhile or nobody. So nothing that lives by log time ends too soon.
 */
export class LogClock {
  #marked: Millis;
  /** The term that it led before this turn: what it writes of that is its own, also in its last turn as leader. */
  #led: Term | null = null;

  /** @param now by the clock of a process that begins. */
  constructor(now: Millis = 0) {
    this.#marked = now;
  }

  seen(id: NodeId, { state: { now, role, hard }, write }: Output): void {
    if (role.name === 'leader') this.#led = hard.term;
    if (write?.base) this.#marked = now;
    for (const entry of write?.entries ?? []) {
      const isOwn = entry.term === this.#led;
      if (entry.kind === 'clock' && isOwn) {
        const ms = decodeClock(payloadOf(entry));
        const passed = now - this.#marked;
        const isAll = ms <= passed && ms > passed - ROUNDING_MS;
        rule(isAll, `n${id} writes that ${ms} ms have passed; it was ${passed}`);
        this.#marked += ms;
      } else if (entry.kind === 'clock' || (entry.kind === 'noop' && !isOwn)) this.#marked = now;
    }
    if (role.name !== 'leader') this.#led = null;
  }
}

/**
 * While a leader may read by its lease, those that are free to vote for another are not enough to elect
 * one, each by its own clock (thesis §6.4.1). Who is down will be loyal when it is back.
 *
 * @param servers those whose votes count.
 */
export function mustHoldLease({ id, state }: SimServer, servers: readonly SimServer[]): void {
  if (state?.role.name !== 'leader' || !holdsLease(state, state.role)) return;
  const free = servers.filter((server) => server.id !== id && isFree(server));
  const isLost = isEnough(state.configuration, (voter) => free.some((one) => one.id === voter));
  rule(!isLost, `n${id} may read by its lease, while enough others may elect another`);
}

/** True if it has not heard a leader so lately that it would not vote for another. */
function isFree({ state, host }: SimServer): boolean {
  // who is busy votes for nobody before that is over
  if (state === null || host.aheadMs > 0) return false;
  const { role, settings } = state;
  return role.name !== 'follower' || host.now() - role.lastContactAt >= settings.electionMsMin;
}
