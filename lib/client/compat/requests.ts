/** Gives requests a form that older clusters accept, and explains those that have no such form. */

import { formatVersionError } from '../../protocol/client/operations.ts';
import { FEATURES, hasFeature } from '../../raft/membership/cluster-version.ts';
import { clientErrorReply, RaftmqError } from '../common/error.ts';
import { hasCode, hasPolicy } from '../common/error-policy.ts';
import type { Expect } from '../common/operations.ts';
import type { Arguments, Result } from '../common/request.ts';

const FLAG_OPTIONS = ['reverse', 'keysOnly', 'withTtl'];

/** Older nodes reject these options even when they are false, so they must then be omitted. */
export function isUnsetFlag(name: string, value: unknown): boolean {
  return value === false && FLAG_OPTIONS.includes(name);
}

/** Returns a condition that holds while a key exists. Older clusters can compare only its revision. */
export function expectSameKey(created: number, rev: number, clusterVersion = 0): Expect {
  return hasFeature(clusterVersion, 'createdCondition') ? { created } : { rev };
}

/** Does a `cas` that keeps a lease below cluster version 3, where only `put` takes one, and only by its ID. */
export async function swapWithLease(
  send: (op: string, args: Arguments) => Promise<Result>,
  { key, expect, value, lease }: Arguments,
): Promise<boolean> {
  if (lease === undefined) return (await send('cas', { key, expect, value }))['swapped'] === true;
  const steps = [{ op: 'put', key, value, lease }];
  // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
  return (await send('txn', { if: [{ key, expect }], then: steps }))['succeeded'] === true;
}

/** Below cluster version 4, a node rejects an otherwise valid `range` that has `reverse`. */
export function lacksReverseRanges(reason: unknown): boolean {
  return hasCode(reason, 'BAD_REQUEST');
}

/** An older node names an argument that it does not know, which the application never passed. */
export function explainScheduleError(reason: unknown, clusterVersion = 0): unknown {
  const isUnknown = hasPolicy(reason, 'mayNeedUpgrade');
  if (!isUnknown || clusterVersion === 0 || hasFeature(clusterVersion, 'jobControl')) return reason;
  const message = formatVersionError('a schedule', FEATURES.jobControl, clusterVersion);
  return new RaftmqError('schedule', clientErrorReply('BAD_REQUEST', message));
}
