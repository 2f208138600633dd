import { type ErrorCode, type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import {
  type RaftRejectionReason,
  REJECTION_MESSAGES,
  type RejectedRequests,
} from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import { describeBootstrapWait } from '../../util/bootstrap-wait.ts';
import type { ServiceContext } from '../context.ts';

export function toErrorReply(
  { reason, leader, detail }: RejectedRequests,
  context: LeaderContext,
): ErrorReply {
  if (reason === 'NotLeader') return notLeader(context, leader);
  return errorReply(ERROR_CODES[reason], detail ?? REJECTION_MESSAGES[reason]);
}

const ERROR_CODES: Readonly<Record<Exclude<RaftRejectionReason, 'NotLeader'>, ErrorCode>> = {
  Busy: 'BUSY',
  Transferring: 'TRANSFERRING',
  ConfigInProgress: 'CONFIG_IN_PROGRESS',
  QuorumBehind: 'NOT_READY',
  BadChange: 'BAD_REQUEST',
  NotAMember: 'NOT_A_MEMBER',
  NotReady: 'NOT_READY',
  TransferReplaced: 'TRANSFERRING',
  TransferUnknown: 'TIMEOUT',
};

type LeaderContext = Pick<ServiceContext, 'peerStatus'> & {
  readonly getStatus: () => RaftStatus | null;
};

/** Returns a `NOT_LEADER` error with the leader's address, or `NO_LEADER` if that is unknown. */
export function notLeader(
  { getStatus, peerStatus }: LeaderContext,
  leader: NodeId | null,
): ErrorReply {
  const member = getStatus()?.configuration.members.find(({ id }) => id === leader);
  if (!member) {
    const awaited = peerStatus?.current.awaited.join(', ');
    const message = awaited
      ? describeBootstrapWait(awaited)
      : 'no leader is currently known; retry shortly';
    return errorReply('NO_LEADER', message);
  }
  const { id, client } = member;
  return errorReply('NOT_LEADER', `this node is not the leader; send the request to node ${id}`, {
    id,
    client,
  });
}

export const SHUTTING_DOWN = errorReply(
  'SHUTTING_DOWN',
  'this node is shutting down; retry on another node',
);

/** The reply to a slow consumer. It is short, because it adds to the unread replies. */
export const UNREAD_REPLIES = errorReply('BUSY', 'too many unread replies; read them and retry');

/** Replaces a large result for a slow consumer, if the request has already had its effect. */
export const RESULT_DISCARDED = errorReply(
  'TIMEOUT',
  'the result was discarded because of too many unread replies; the request may have taken effect',
);
