import type { Proposal } from './input.ts';
import { recordBytesOf } from './log/entry.ts';
import { clockProposals } from './log-clock.ts';
import type { OnInput } from './output.ts';

/**
 * Clients want commands in the log. A leader appends them (they are stored and sent when the turn
 * settles); anybody else refuses, and so does a leader that is handing over its office, or that holds
 * too much uncommitted already.
 * At least one proposal is taken whenever no client's command is uncommitted, however large it is and
 * whatever the leader's own entries weigh: none of them may keep a client out for good.
 */
export const onProposed: OnInput<'Proposed'> = (state, { proposals }, out) => {
  const tokens = proposedTokens(proposals);
  const { role, settings, log } = state;
  if (role.name !== 'leader') return out.refuse(tokens, 'NotLeader');

  if (state.transfer !== null) return out.refuse(tokens, 'Transferring');

  let bytes = role.uncommittedBytes;
  for (const proposal of proposals) bytes += recordBytesOf(proposal);
  if (bytes > settings.uncommittedBytesMax && log.hasCommandAfter(state.commit)) {
    return out.refuse(tokens, 'Busy');
  }
  clockProposals(state, role, proposals);
  const first = log.last.index + 1;
  const { term } = state.hard;
  role.uncommittedBytes += log.append(term, 'command', proposals);
  out.accepted.push({ tokens, first, term });
};

/** Of all their commands. */
export function proposedTokens(proposals: readonly Proposal[]): number[] {
  const tokens: number[] = [];
  for (const { token, ends } of proposals) {
    for (let i = 0; i < (ends?.length ?? 1); i += 1) tokens.push(token + i);
  }
  return tokens;
}
