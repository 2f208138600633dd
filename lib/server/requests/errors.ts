import { type ErrorCode, type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import {
  type RaftRejectionReason,
  REJECTION_MESSAGES,
  type RejectedRequests,
} from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';

export function toErrorReply(
  { reason, leader, detail }: RejectedRequests,
  view: RaftStatus | null,
): ErrorReply {
  if (reason === 'NotLeader') return notLeader(view, leader);
  return errorReply(CODES[reason], detail ?? REJECTION_MESSAGES[reason]);
}

const CODES: Readonly<Record<Exclude<RaftRejectionReason, 'NotLeader'>, ErrorCode>> = {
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
export function notLeader(view: RaftStatus | null, leader: NodeId | null): ErrorReply {
  const member = view?.configuration.members.find(({ id }) => id === leader);
  if (!member) return errorReply('NO_LEADER', 'no leader is known at the moment: try again');
  const { id, client } = member;
  return errorReply('NOT_LEADER', `server ${id} leads: ask it`, { id, client });
}
