import type { Result } from '../../client/client.ts';
import { RELAYED } from '../../client/internal-options.ts';
import type { SubmitOptions } from '../../client/request.ts';
import { addOwner } from '../access/owners.ts';
import type { Call } from '../call.ts';
import { asUpkeep, type Operation, OUTSIDE_SESSION } from '../operation.ts';
import type { Services } from './context.ts';

/** A worker loses its jobs if these are late. Their size is bounded, so they cannot delay the others much. */
const UPKEEP_OPERATIONS: ReadonlySet<string> = new Set([
  'lease.grant',
  'lease.keep',
  'lease.revoke',
  'queue.ack',
  'queue.release',
]);

/** The options of a plain `put` or `get`, which needs neither an owner nor priority. */
export const FAST_OPTIONS: SubmitOptions = { [RELAYED]: 'application' };

/** Sends the operation of a caller to the cluster. */
export async function relay(
  { client, limits }: Services,
  call: Call,
  operation: Operation,
): Promise<Result> {
  const { op } = operation.parsed;
  const { args, options } = await addOwner(limits, call.token, operation);
  return await client.request(
    op,
    op === 'lease.keep' ? { ...args, ...OUTSIDE_SESSION } : args,
    isUpkeep(call, operation) ? asUpkeep(options) : options,
  );
}

function isUpkeep(call: Call, { parsed }: Operation): boolean {
  if (parsed.op !== 'txn') return UPKEEP_OPERATIONS.has(parsed.op);
  return (
    call.isSmall &&
    [parsed.then, parsed.else].some((steps) => steps?.some(({ op }) => op === 'queue.ack'))
  );
}
