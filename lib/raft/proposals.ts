import type { Proposal } from './input.ts';
import { encodedBytes } from './log/entry.ts';
import { appendClockBeforeProposals } from './log-clock.ts';
import type { InputHandler } from './output.ts';

/**
 * Clients want commands in the log. A leader appends them (they are stored and sent when the turn
 * settles); anybody else refuses, and so does a leader that is handing over its office, or that holds
 * too much uncommitted already.
 * At least one proposal is taken whenever no client's command is uncommitted, however large it is and
 * whatever the leader's own entries weigh: none of them may keep a client out for good.
 */
export const onProposed: InputHandler<'Proposed'> = (state, { proposals }, out) => {
  const requestIds = proposedRequestIds(proposals);
  const { role, settings, log } = state;
  if (role.name !== 'leader') return out.reject(requestIds, 'NotLeader');

  if (state.transfer !== null) return out.reject(requestIds, 'Transferring');

  let bytes = role.uncommittedBytes;
  for (const proposal of proposals) bytes += encodedBytes(proposal);
  if (bytes > settings.uncommittedBytesMax && log.hasCommandAfter(state.commit)) {
    return out.reject(requestIds, 'Busy');
  }
  appendClockBeforeProposals(state, role, proposals);
  const first = log.last.index + 1;
  const { term } = state.hard;
  role.uncommittedBytes += log.append(term, 'command', proposals);
  out.accepted.push({ requestIds, first, term });
};

/** Of all their commands. */
export function proposedRequestIds(proposals: readonly Proposal[]): number[] {
  const requestIds: number[] = [];
  for (const { requestId, ends } of proposals) {
    for (let i = 0; i < (ends?.length ?? 1); i += 1) requestIds.push(requestId + i);
  }
  return requestIds;
}
