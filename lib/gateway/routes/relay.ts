import { isUnlimitedListing, readListing } from '../../client/calls/listing.ts';
import { type Arguments, RaftmqError, type Result } from '../../client/client.ts';
import { clientErrorReply } from '../../client/common/error.ts';
import { describeReason } from '../../client/features/queues/reason.ts';
import { findOperation, OPERATIONS } from '../../protocol/client/operations.ts';
import { SHORT_REASON_BYTES } from '../../protocol/client/queue-operations.ts';
import { formatBytes } from '../../util/bytes.ts';
import { monotonicNow } from '../../util/real-timers.ts';
import type { Token } from '../access/tokens.ts';
import { type Call, createBufferError } from '../call.ts';
import { HttpError, throwBadRequest } from '../errors.ts';
import { LISTING_BYTES_MAX } from '../limits.ts';
import { asUpkeep, type Operation, OUTSIDE_SESSION } from '../operation.ts';
import type { Services } from './context.ts';
import { checkIsRetry } from './idempotency-key.ts';
import { acknowledgeWithResults } from './job-results.ts';

/** Sends the operation of a caller to the cluster. */
export async function relay(services: Services, call: Call, operation: Operation): Promise<Result> {
  const { op } = operation.parsed;
  const { args, options } = await addOwner(services, call.token, operation);
  const send = (fields: Arguments): Promise<Result> =>
    services.client.request(op, fields, isUpkeep(call, operation) ? asUpkeep(options) : options);
  if (op === 'queue.ack' && args['results']) return await acknowledgeWithResults(send, args);
  if (op === 'queue.publish') return checkIsRetry(call, await send(args));
  if (isUnlimitedListing(op, args)) {
    const request = (op: string, args: Arguments) => services.client.request(op, args, options);
    return await readListing(request, op, args, (bytes) => holdListing(call, bytes));
  }
  try {
    return await send(op === 'lease.keep' ? { ...args, ...OUTSIDE_SESSION } : args);
  } catch (error) {
    const { reason } = args;
    const isFull =
      error instanceof RaftmqError && error.code === 'NO_SPACE' && error.outcome === 'rejected';
    const isLong = typeof reason === 'string' && Buffer.byteLength(reason) > SHORT_REASON_BYTES;
    if (op !== 'queue.release' || !isFull || !isLong) throw error;
    // A long reason needs space, and a worker that waited for it could not drain the jobs that free some.
    return await send({ ...args, reason: describeReason(reason, SHORT_REASON_BYTES) });
  }
}

/** Counts a growing listing toward the token's capacity. */
function holdListing(call: Call, bytes: number): void {
  call.throwIfInterrupted();
  call.release();
  if (bytes > LISTING_BYTES_MAX) {
    const message = `the whole result needs more than ${formatBytes(LISTING_BYTES_MAX)}; read it in pages with limit`;
    throw new HttpError(clientErrorReply('TOO_LARGE', message));
  }
  if (!call.tryHold(bytes)) throw createBufferError('rejected');
}

function isUpkeep(call: Call, { parsed }: Operation): boolean {
  const isMarked = ({ op }: { readonly op: string }) => findOperation(op, true)?.isUpkeep === true;
  if (parsed.op !== 'txn') return isMarked(parsed);
  return call.isSmall && [parsed.then, parsed.else].some((steps) => steps?.some(isMarked));
}

const CREATING_OPERATIONS: ReadonlySet<unknown> = new Set(
  Object.entries(OPERATIONS).flatMap(([op, { args }]) => ('owner' in args ? op : [])),
);

/**
 * Returns the operation with the token as its `owner` wherever it may create a lease or a queue. The
 * cluster has a limited number of those, and gives each owner a share (lib/kv/owners.ts).
 */
async function addOwner(
  { limits, tokens }: Services,
  token: Token,
  operation: Operation,
): Promise<Operation> {
  const { op } = operation.parsed;
  const args = op === 'txn' ? addToSteps(token, operation.args) : addTo(token, op, operation.args);
  if (args === operation.args) return operation;
  // A share of the queues protects other tokens. The application's locks and workers also need leases.
  if (op !== 'lease.grant') return tokens.count === 1 ? operation : { ...operation, args };
  const [{ timeoutMs }, startMs] = [operation.options, monotonicNow()];
  const { leasesMax } = await limits.read(timeoutMs);
  const leftMs = timeoutMs && Math.max(1, Math.ceil(startMs + timeoutMs - monotonicNow()));
  const options = { ...operation.options, timeoutMs: leftMs };
  return { ...operation, args: { ...args, leasesMax }, options };
}

function addTo({ grants, owner }: Token, op: unknown, args: Arguments): Arguments {
  if (!CREATING_OPERATIONS.has(op)) return args;
  if ('owner' in args)
    throwBadRequest(`${op}: only the gateway sets the argument owner; remove it`);
  // The token file bounds the queues that are granted by their whole name.
  const isNamed = grants.some(({ target, isPrefix }) => !isPrefix && target === args['queue']);
  return isNamed ? args : { ...args, owner };
}

function addToSteps(token: Token, txn: Arguments): Arguments {
  let result = txn;
  for (const branch of ['then', 'else']) {
    const steps = (txn[branch] ?? []) as readonly Arguments[];
    const owned = steps.map((step) => addTo(token, step['op'], step));
    if (owned.some((step, i) => step !== steps[i])) result = { ...result, [branch]: owned };
  }
  return result;
}
