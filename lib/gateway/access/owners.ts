/**
 * The cluster has a limited number of leases and queues. The gateway names the token as the `owner` of
 * those that it creates, and the cluster gives each owner a share (lib/kv/owners.ts).
 */
import type { Arguments } from '../../client/common/request.ts';
import { OPERATIONS } from '../../protocol/client/operations.ts';
import { monotonicNow } from '../../util/real-timers.ts';
import type { ClusterLimits } from '../cluster-limits.ts';
import { throwBadRequest } from '../errors.ts';
import type { Operation } from '../operation.ts';
import type { Token, Tokens } from './tokens.ts';

const CREATING_OPERATIONS: ReadonlySet<unknown> = new Set(
  Object.entries(OPERATIONS).flatMap(([op, { args }]) => ('owner' in args ? op : [])),
);
const BRANCHES = ['then', 'else'];

/** Returns the operation with an `owner` wherever it may create a lease or a queue. */
export async function addOwner(
  { limits, tokens }: { readonly limits: ClusterLimits; readonly tokens: Tokens },
  token: Token,
  operation: Operation,
): Promise<Operation> {
  const { op } = operation.parsed;
  const args = op === 'txn' ? addToSteps(token, operation.args) : addTo(token, op, operation.args);
  if (args === operation.args) return operation;
  // A share of the queues protects other tokens. The application's locks and workers also need leases.
  if (op !== 'lease.grant' && tokens.count === 1) return operation;
  if (op !== 'lease.grant' && limits.supportsOwners) return { ...operation, args };
  const [{ timeoutMs }, startMs] = [operation.options, monotonicNow()];
  const { leasesMax } = await limits.read(timeoutMs);
  const leftMs = timeoutMs && Math.max(1, Math.ceil(startMs + timeoutMs - monotonicNow()));
  const options = { ...operation.options, timeoutMs: leftMs };
  if (!limits.supportsOwners) return { ...operation, options };
  return { ...operation, args: op === 'lease.grant' ? { ...args, leasesMax } : args, options };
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
  for (const branch of BRANCHES) {
    const steps = (txn[branch] ?? []) as readonly Arguments[];
    const owned = steps.map((step) => addTo(token, step['op'], step));
    if (owned.some((step, i) => step !== steps[i])) result = { ...result, [branch]: owned };
  }
  return result;
}
