import { isReadOnly } from '../../protocol/client/operations.ts';
import { type ClientErrorReply, clientErrorReply, type RaftmqError } from '../common/error.ts';
import { policyOf } from '../common/error-policy.ts';
import type { Connection } from '../connections/connection.ts';
import type { NodePool } from '../connections/nodes.ts';
import { type ClientRequest, findLoggedRead, isInDoubt } from './pending-request.ts';

/**
 * Creates the error for a request that reaches its deadline with no attempt in flight.
 * `explain` is used if the request never received an error reply.
 */
export function createDeadlineError(
  pending: ClientRequest,
  explain: () => ClientErrorReply,
  outage: ClientErrorReply | null,
  hint: string,
): ClientErrorReply {
  const { attempts, spec } = pending;
  const { timeoutMs } = spec;
  // An error other than NO_LEADER is more specific than the outage, so it takes precedence.
  const isOutageLikely = pending.lastError === null || pending.lastError.code === 'NO_LEADER';
  const lastError = (isOutageLikely ? outage : null) ?? pending.lastError;
  if (isInDoubt(pending)) {
    const detail = lastError === null ? hint : `; last error: ${lastError.message}`;
    const message =
      `request timed out after ${timeoutMs} ms (attempts: ${attempts}); ` +
      `it may still take effect${detail}`;
    return clientErrorReply('TIMEOUT', message, 'unknown');
  }
  if (lastError === null) return explain();
  if (lastError === outage) return outage;
  if (attempts > 0) {
    const message = `${lastError.message} (attempts: ${attempts} in ${timeoutMs} ms)`;
    return { ...lastError, message };
  }
  const code = lastError.outcome === 'rejected' ? lastError.code : 'TIMEOUT';
  return clientErrorReply(code, `cannot open a session for the write: ${lastError.message}`);
}

/** Names what has kept a request from being sent, although no node has reported an error. */
export function explainUnsent(
  pending: ClientRequest,
  nodes: NodePool,
  isOpeningSession: boolean,
): ClientErrorReply {
  const { spec, needsSeq, state, lastAttempt } = pending;
  const { timeoutMs } = spec;
  if (!nodes.hasReplied(timeoutMs))
    return clientErrorReply('UNREACHABLE', nodes.diagnosis.describeUnreachable(timeoutMs));
  const loggedRead = findLoggedRead(pending);
  if (loggedRead !== null && loggedRead.state.name !== 'held')
    return explainLoggedRead(timeoutMs, loggedRead);
  if (state.name === 'held') {
    const subject = typeof pending.position?.named === 'object' ? 'key or queue' : 'key';
    const message = isReadOnly(spec.op, true)
      ? `the read waited ${timeoutMs} ms for an earlier write of the same ${subject} by this client; ` +
        'check the outcome of that write, or use a stale read'
      : `the write waited ${timeoutMs} ms for a get or an earlier call for the same ${subject} by this client; ` +
        'check the outcome of that call, or raise the timeout';
    return clientErrorReply('TIMEOUT', message);
  }
  if (lastAttempt !== null && nodes.choose() === null) {
    const failure = `no reply within ${timeoutMs} ms: the node at ${lastAttempt.connection.endpoint} has stopped replying`;
    return clientErrorReply('TIMEOUT', `${failure}, and no other is available; run raftmq health`);
  }
  const message =
    needsSeq && isOpeningSession
      ? `the write was not sent: the cluster answers, but has not committed this client's session ` +
        `within ${timeoutMs} ms. Its leader may lack a majority that can write; run raftmq health`
      : `the request was not sent within ${timeoutMs} ms, because it waited behind a backlog of ` +
        'earlier requests of this client; start fewer at once, or raise the timeout';
  return clientErrorReply('TIMEOUT', message);
}

/** Creates the error for a get that has timed out while its logged read was on its way. */
function explainLoggedRead(timeoutMs: number, { lastError }: ClientRequest): ClientErrorReply {
  const rejection = lastError?.outcome === 'rejected' ? lastError : null;
  const message =
    `the read had no result within ${timeoutMs} ms${rejection ? `: ${rejection.message}` : ''}. ` +
    'It overlaps a write of the same key by this client, so it needs a cluster that can write; ' +
    'run raftmq health, use a stale read, or raise the timeout';
  return clientErrorReply(rejection?.code ?? 'TIMEOUT', message);
}

/**
 * Sets the outcome to `unknown` if the write is in doubt, because an error reply describes only the
 * last attempt. An error that is the result of applying the write holds for every attempt.
 */
export function withFinalOutcome(
  pending: ClientRequest,
  errorReply: ClientErrorReply,
): ClientErrorReply {
  const isCertain = !isInDoubt(pending) || policyOf(errorReply.code).isResult;
  return isCertain ? errorReply : { ...errorReply, outcome: 'unknown' };
}

/** Creates the error for a request that reaches its deadline with an attempt in flight. */
export function createNoReplyError(
  { spec }: ClientRequest,
  connection: Connection,
  hint: string,
): ClientErrorReply {
  const message = `no reply within ${spec.timeoutMs} ms${hint || describeCongestion(connection)}`;
  return clientErrorReply('TIMEOUT', message, 'unknown');
}

function describeCongestion({ detector, endpoint }: Connection): string {
  if (!detector.isCongested) return '';
  return (
    `; the node at ${endpoint} is running, but the link to it is too slow for the data in transit, ` +
    'or broke during the transfer. Retry, transfer less at once, or raise the timeout'
  );
}

/**
 * Rejects with an error that was created in a socket callback. After two microtasks the caller is
 * awaiting the promise, so V8 can include the caller in the async stack trace.
 */
export async function rejectWithAsyncStack(error: RaftmqError): Promise<never> {
  await null;
  await null;
  Error.captureStackTrace(error);
  throw error;
}
