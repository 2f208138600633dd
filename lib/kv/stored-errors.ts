/**
 * The errors that applying a write can produce.
 *
 * Their messages are frozen. Replies are cached in the replicated session table, and their size
 * decides when older replies are evicted. With different text, nodes that run different releases
 * would store different state, and could disagree about whether to apply a retried write. To
 * improve a message for clients, add it to `REWORDINGS` instead.
 */
import { type ErrorReply, errorReply } from '../protocol/client/request.ts';

export function sessionExpired(session: number): ErrorReply {
  const message = `there is no session ${session}: it has ended, or never was`;
  return errorReply('SESSION_EXPIRED', message);
}

export function leaseExpired(lease: number): ErrorReply {
  return errorReply('LEASE_EXPIRED', `there is no lease ${lease}: it has ended, or never was`);
}

export function leaseShareUsed(count: number, max: number): ErrorReply {
  const message = `cannot grant a lease: this token holds ${count}, which is its share of the limit of ${max}; reuse or revoke its leases, or raise client.leases`;
  return { ...errorReply('BUSY', message), limit: 'client.leases' };
}

export function leaseFull(lease: number, maxKeys: number): ErrorReply {
  return errorReply('TOO_LARGE', `lease ${lease} would hold more than ${maxKeys} keys`);
}

export function txnReplyTooLarge(maxBytes: number): ErrorReply {
  const message = `the results of this txn could hold more than ${maxBytes} bytes: read less in one txn`;
  return errorReply('TOO_LARGE', message);
}

export function txnRangesTooLarge(maxKeys: number, maxBytes: number): ErrorReply {
  const message = `the range steps without a limit cover more than ${maxKeys} keys or ${maxBytes} bytes, so the txn had no effect; read them in pages with limit, or outside the txn`;
  return errorReply('TOO_LARGE', message);
}

export function notAnInteger(key: string): ErrorReply {
  const message = `cannot increment ${JSON.stringify(key)}: its value is not an integer; put an integer or delete the key first`;
  return errorReply('BAD_REQUEST', message);
}

export function counterOverflow(key: string, value: bigint, by: bigint): ErrorReply {
  const message = `cannot increment ${JSON.stringify(key)}: ${value} + ${by} would overflow a signed 64-bit integer; reset the counter or use a smaller step`;
  return errorReply('BAD_REQUEST', message);
}

export function rangeTooLarge(maxKeys: number): ErrorReply {
  const message = `one write can delete or count at most ${maxKeys} keys by range, and this one covers more, so it had no effect; split it into smaller ranges`;
  return errorReply('TOO_LARGE', message);
}

export function expireTooLarge(maxBytes: number): ErrorReply {
  const message = `the expire steps of this txn cover more than ${maxBytes} bytes of values, so it had no effect; split it into smaller ones`;
  return errorReply('TOO_LARGE', message);
}

export function notAWrite(op: string): ErrorReply {
  return errorReply('BAD_REQUEST', `${op} is not a write`);
}

export function queueFull(queue: string, bytes: number, added: number, max: number): ErrorReply {
  const message = `the queue ${JSON.stringify(queue)} holds ${bytes} bytes, so ${added} more would exceed its limit of ${max}; wait for its workers, retry or purge its dead letters, or raise maxBytes`;
  return errorReply('QUEUE_FULL', message);
}

export function groupedJobReplaced(queue: string, id: number): ErrorReply {
  const message = `job ${id} of the queue ${JSON.stringify(queue)} has a group, so it cannot be replaced; omit replace, or remove the job and publish it again`;
  return errorReply('BAD_REQUEST', message);
}

export function scheduleRegrouped(queue: string, id: number): ErrorReply {
  const message = `job ${id} of the queue ${JSON.stringify(queue)} has this key, but is not a repeating job with the same group, so nothing was changed; remove it and publish again`;
  return errorReply('BAD_REQUEST', message);
}

export function tooManyQueues(queue: string, max: number): ErrorReply {
  const message = `cannot create the queue ${JSON.stringify(queue)}: the limit of ${max} queues is reached; delete unused queues`;
  return errorReply('TOO_LARGE', message);
}

export function queueShareUsed(queue: string, count: number, max: number): ErrorReply {
  const message = `cannot create the queue ${JSON.stringify(queue)}: this token has created ${count}, which is its share of the limit of ${max} queues; delete unused queues`;
  return errorReply('TOO_LARGE', message);
}

export function wallClockUnknown(): ErrorReply {
  const message = 'the cluster has not recorded its wall clock yet, so it cannot convert at; retry';
  return errorReply('NOT_READY', message);
}

export function jobLost(queue: string, id: number): ErrorReply {
  const message = `this claim no longer holds job ${id} of the queue ${JSON.stringify(queue)}, so the transaction had no effect: the job was already settled, its lease ended, or the queue was deleted`;
  return errorReply('JOB_LOST', message);
}

export function tooManyJobs(max: number): ErrorReply {
  const message = `one txn can publish and acknowledge at most ${max} jobs, so this one had no effect; split it into smaller ones`;
  return errorReply('TOO_LARGE', message);
}

export function tooManyRemovals(max: number): ErrorReply {
  const message = `one txn can remove at most ${max} jobs, so this one had no effect; split it into smaller ones`;
  return errorReply('TOO_LARGE', message);
}

export function outdatedSerial(serial: number, latest: number): ErrorReply {
  const message = `this lease has already taken jobs with serial ${latest}, so the take with serial ${serial} had no effect; use a higher serial`;
  return errorReply('BAD_REQUEST', message);
}

/** This and the next text are stored as the `resultError` of a completed job. */
export const RESULT_NOT_REQUESTED = 'the job was delivered before keepCompleted was set';

export function resultExceedsQueue(bytes: number): string {
  return `the result of ${bytes} bytes did not fit in the queue; raise maxBytes`;
}

const REWORDINGS: readonly (readonly [stored: RegExp, forClients: string])[] = [
  [
    /^there is no session (\d+): .*/,
    'session $1 has expired or does not exist; open a new session',
  ],
  [/^there is no lease (\d+): .*/, 'lease $1 has expired or does not exist; grant a new lease'],
  [
    /^lease (\d+) would hold more than (\d+) keys$/,
    'lease $1 cannot hold more than $2 keys; use another lease for the rest',
  ],
  [
    /^the results of this txn could hold more than (\d+) bytes: .*/,
    'the results of this txn could exceed $1 bytes; read less data in one txn',
  ],
  [
    /^(the queue ".*") holds 0 bytes, so (\d+) more would exceed its limit of (\d+); .*/,
    '$1 is empty, but $2 bytes of jobs exceed its limit of $3; publish less at once, or raise maxBytes',
  ],
  [
    /^(the queue ".*" holds \d+ bytes, so \d+ more would exceed its limit of \d+); .*/,
    '$1; raise maxBytes, or if the jobs are smaller than that limit, wait for its workers or purge the state dead',
  ],
];

/** Replaces a frozen message with the one that clients see. The result must never be stored. */
export function rewordForClient(error: ErrorReply): ErrorReply {
  for (const [stored, forClients] of REWORDINGS) {
    if (!stored.test(error.message)) continue;
    return { ...error, message: error.message.replace(stored, forClients) };
  }
  return error;
}
