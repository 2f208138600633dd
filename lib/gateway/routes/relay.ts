import { type Arguments, RaftmqError, type Result } from '../../client/client.ts';
import { RELAYED } from '../../client/common/internal-options.ts';
import type { SubmitOptions } from '../../client/common/request.ts';
import { describeReason } from '../../client/features/queues/reason.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import { SHORT_REASON_BYTES } from '../../protocol/client/queue-operations.ts';
import { addOwner } from '../access/owners.ts';
import type { Call } from '../call.ts';
import { asUpkeep, type Operation, OUTSIDE_SESSION } from '../operation.ts';
import type { Services } from './context.ts';
import { acknowledgeWithResults } from './job-results.ts';

/** Returns the options of a plain `put` or `get`, which needs neither an owner nor priority. */
export function createFastOptions({ token }: Call): SubmitOptions {
  return { [RELAYED]: 'application', caller: token.name };
}

/** Sends the operation of a caller to the cluster. */
export async function relay(services: Services, call: Call, operation: Operation): Promise<Result> {
  const { op } = operation.parsed;
  const { args, options } = await addOwner(services, call.token, operation);
  const send = (fields: Arguments): Promise<Result> =>
    services.client.request(op, fields, isUpkeep(call, operation) ? asUpkeep(options) : options);
  if (op === 'queue.ack' && args['results']) return await acknowledgeWithResults(send, args);
  try {
    return await send(op === 'lease.keep' ? { ...args, ...OUTSIDE_SESSION } : args);
  } catch (error) {
    const reason = op === 'queue.release' ? shortenReason(args['reason'], error) : null;
    if (reason === null) throw error;
    return await send({ ...args, reason });
  }
}

/** A long reason needs space, and a worker that waited for it could not drain the jobs that free some. */
function shortenReason(reason: unknown, error: unknown): string | null {
  const isFull =
    error instanceof RaftmqError && error.code === 'NO_SPACE' && error.outcome === 'rejected';
  const isLong = typeof reason === 'string' && Buffer.byteLength(reason) > SHORT_REASON_BYTES;
  return isFull && isLong ? describeReason(reason, SHORT_REASON_BYTES) : null;
}

function isUpkeep(call: Call, { parsed }: Operation): boolean {
  if (parsed.op !== 'txn') return isUpkeepOperation(parsed);
  return call.isSmall && [parsed.then, parsed.else].some((steps) => steps?.some(isUpkeepOperation));
}

function isUpkeepOperation({ op }: { readonly op: string }): boolean {
  return findOperation(op, true)?.isUpkeep === true;
}
