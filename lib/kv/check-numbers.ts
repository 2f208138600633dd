import { type Command, isWrite } from '../protocol/client/command.ts';
import {
  type ErrorReply,
  errorReply,
  type Request,
  STORED_NUMBER_MAX,
} from '../protocol/client/request.ts';
import { leaseExpired, rewordForClient, sessionExpired } from './stored-errors.ts';

/**
 * Rejects a write with a session ID, lease ID or `seq` that does not fit in the 48 bits of the
 * database. Truncation would make it refer to another session, lease or write.
 *
 * This runs before a write is proposed and is not part of parsing, because an entry that is already
 * in the log must keep the effect that it has on older nodes.
 */
export function checkStoredNumbers({ session, seq }: Request, command: Command): ErrorReply | null {
  if (!isWrite(command)) return null;
  if (isTooLarge(seq)) {
    const message = `seq is ${seq}, but the maximum is 2^48-1: number the writes of a session from 1`;
    return errorReply('BAD_REQUEST', message);
  }
  const sessionId = [session, 'session' in command ? command.session : null].find(isTooLarge);
  if (sessionId !== undefined) return rewordForClient(sessionExpired(sessionId));
  const steps =
    command.op === 'txn' ? [...(command.then ?? []), ...(command.else ?? [])] : [command];
  const leaseId = steps.map((step) => ('lease' in step ? step.lease : null)).find(isTooLarge);
  return leaseId === undefined ? null : rewordForClient(leaseExpired(leaseId));
}

function isTooLarge(value: unknown): value is number {
  return typeof value === 'number' && value > STORED_NUMBER_MAX;
}
