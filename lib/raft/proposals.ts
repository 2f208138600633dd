import type { Proposal } from './input.ts';
import { appendClockBeforeProposals } from './log-clock.ts';
import type { InputHandler } from './output.ts';
import { diskWaitMs } from './state/state.ts';

/** A leader that nobody can replace stays on a stalled disk, so the queue for that disk needs a limit. */
const STALLED_ENTRIES_MAX = 1 << 15;

/**
 * Appends client commands to the leader's log. They are persisted and replicated at the end of the
 * turn. A node rejects the commands if it is not the leader, is transferring leadership (thesis
 * §3.10), or has too many uncommitted bytes.
 *
 * The size of a proposal does not count, because small ones would otherwise keep a large one out for as
 * long as the leader is busy. The limit applies only while a client command is uncommitted, so the leader's
 * own entries cannot block a client either.
 */
export const onProposed: InputHandler<'Proposed'> = (state, { proposals }, out) => {
  const requestIds = proposedRequestIds(proposals);
  const { role, settings, log } = state;
  if (role.name !== 'leader') return out.reject(requestIds, 'NotLeader');

  if (state.transfer !== null) return out.reject(requestIds, 'Transferring');

  if (role.uncommittedBytes >= settings.uncommittedBytesMax && log.hasCommandAfter(state.commit)) {
    return out.reject(requestIds, 'Busy');
  }
  const isQueueFull = log.last.index - log.persisted >= STALLED_ENTRIES_MAX;
  if (isQueueFull && diskWaitMs(state) >= settings.diskStallMs)
    return out.reject(requestIds, 'Busy', "the leader's disk has stalled; retry with backoff");
  appendClockBeforeProposals(state, role, proposals);
  const first = log.last.index + 1;
  const { term } = state.hard;
  role.uncommittedBytes += log.append(term, 'command', proposals);
  out.accepted.push({ requestIds, first, term });
};

/** Returns the request ID of every command in `proposals`. */
export function proposedRequestIds(proposals: readonly Proposal[]): number[] {
  const requestIds: number[] = [];
  for (const { requestId, ends } of proposals) {
    for (let i = 0; i < (ends?.length ?? 1); i += 1) requestIds.push(requestId + i);
  }
  return requestIds;
}
