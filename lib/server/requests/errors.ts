import { type Code, type Refusal, refuse } from '../../protocol/client/request.ts';
import {
  type RaftRejectionReason,
  REJECTION_MESSAGES,
  type RejectedRequests,
} from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';

export function refusalOf(
  { reason, leader, detail }: RejectedRequests,
  view: RaftStatus | null,
): Refusal {
  if (reason === 'NotLeader') return notLeader(view, leader);
  return refuse(CODES[reason], detail ?? REJECTION_MESSAGES[reason]);
}

const CODES: Readonly<Record<Exclude<RaftRejectionReason, 'NotLeader'>, Code>> = {
  Busy: 'BUSY',
  Transferring: 'TRANSFERRING',
  ConfigInProgress: 'CONFIG_IN_PROGRESS',
  BadChange: 'BAD_REQUEST',
  NotAMember: 'NOT_A_MEMBER',
  NotReady: 'NOT_READY',
  TransferReplaced: 'TRANSFERRING',
  TransferUnknown: 'TIMEOUT',
};

/** Sends a client to whoever leads; `view` says where that is. */
export function notLeader(view: RaftStatus | null, leader: NodeId | null): Refusal {
  const member = view?.configuration.members.find(({ id }) => id === leader);
  if (!member) return refuse('NO_LEADER', 'no leader is known at the moment: try again');
  const { id, client } = member;
  return refuse('NOT_LEADER', `server ${id} leads: ask it`, { id, client });
}
