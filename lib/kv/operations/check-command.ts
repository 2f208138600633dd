import { type Command, isWrite } from '../../protocol/client/command.ts';
import type { TxnStep } from '../../protocol/client/operations.ts';
import {
  type ErrorReply,
  errorReply,
  type Request,
  STORED_NUMBER_MAX,
} from '../../protocol/client/request.ts';
import { findCronProblem } from '../../util/cron.ts';
import type { KvDatabase } from '../database/database.ts';
import { leaseExpired, rewordForClient, sessionExpired } from '../stored-errors.ts';

/** The most sessions and leases that may exist. */
type Capacity = { readonly sessions: number; readonly leases: number };

/**
 * Returns the error with which this node rejects a valid command before it is proposed, or null. These
 * checks are not part of parsing, because an entry that is already in the log must have the same effect
 * on every node, whatever its release, its settings and its time zone data.
 */
export function checkCommand(
  database: KvDatabase,
  capacity: Capacity,
  request: Request,
  command: Command,
): ErrorReply | null {
  return (
    checkStoredNumbers(request, command) ??
    checkCapacity(database, capacity, command) ??
    database.queues.rules.findUpgradeError(database.queues, command) ??
    checkCron(command)
  );
}

/** Returns the steps of both branches of a txn, or else the command itself. */
export function listSteps(command: Command): readonly (Command | TxnStep)[] {
  return command.op === 'txn' ? [...(command.then ?? []), ...(command.else ?? [])] : [command];
}

/**
 * Rejects a write with a session ID, lease ID or `seq` that does not fit in the 48 bits of the
 * database. Truncation would make it refer to another session, lease or write.
 */
function checkStoredNumbers({ session, seq }: Request, command: Command): ErrorReply | null {
  if (!isWrite(command)) return null;
  if (isTooLarge(seq)) {
    const message = `seq is ${seq}, but the maximum is 2^48-1: number the writes of a session from 1`;
    return errorReply('BAD_REQUEST', message);
  }
  const sessionId = [session, 'session' in command ? command.session : null].find(isTooLarge);
  if (sessionId !== undefined) return rewordForClient(sessionExpired(sessionId));
  const leaseId = listSteps(command)
    .map((step) => ('lease' in step ? step.lease : null))
    .find(isTooLarge);
  return leaseId === undefined ? null : rewordForClient(leaseExpired(leaseId));
}

function isTooLarge(value: unknown): value is number {
  return typeof value === 'number' && value > STORED_NUMBER_MAX;
}

/** Enforces the session and lease limits. Requests already in flight can exceed them slightly. */
function checkCapacity(
  database: KvDatabase,
  { sessions, leases }: Capacity,
  { op }: Command,
): ErrorReply | null {
  if (op === 'session.open' && database.sessions.count >= sessions) {
    return errorReply(
      'BUSY',
      `cannot open a session: the limit of ${sessions} is reached; close unused sessions or ` +
        'raise client.sessions',
    );
  }
  if ((op === 'lease.grant' || op === 'lock.join') && database.state.leases.count >= leases) {
    const message =
      `cannot grant a lease: the limit of ${leases} is reached; revoke unused leases or ` +
      'raise client.leases';
    return { ...errorReply('BUSY', message), limit: 'client.leases' };
  }
  return null;
}

/** Rejects a repeating job whose expression or time zone this node does not understand. */
function checkCron(command: Command): ErrorReply | null {
  if (command.op !== 'txn' && command.op !== 'queue.publish') return null;
  for (const step of listSteps(command)) {
    if (step.op !== 'queue.publish' || step.repeat === null || !('cron' in step.repeat)) continue;
    const problem = findCronProblem(step.repeat.cron, step.repeat.timeZone);
    if (problem !== null) return errorReply('BAD_REQUEST', `queue.publish: repeat: ${problem}`);
  }
  return null;
}
