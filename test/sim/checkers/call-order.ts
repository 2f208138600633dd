/**
 * Checks that one client's calls for a key take effect in the order of the calls. It uses only what
 * those calls have returned, and relies on no other client writing their keys.
 */
import { isDeepStrictEqual } from 'node:util';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import {
  formatRequest,
  type OperationResult,
  type ReplyFields,
} from '../../../lib/sim/history/operation.ts';
import { DatabaseModel } from '../history/database-model.ts';
import type { KvRequest } from '../history/kv-request.ts';

export type EndedCall = { readonly request: KvRequest; readonly result: OperationResult };

type Success = { readonly name: string; readonly request: KvRequest; readonly reply: ReplyFields };

/** The errors that a call gets for its own arguments, and never because of a fault. */
export const ARGUMENT_ERRORS: readonly string[] = ['BAD_REQUEST', 'LEASE_EXPIRED'];
/** The fields of a result that do not depend on the writes to other keys. */
const OWN_FIELDS = [
  'code',
  'found',
  'value',
  'version',
  'deleted',
  'swapped',
  'current',
  'succeeded',
];

/** Returns the first violation among `calls`, which are all the calls for `keys` in order, or null. */
export function findOrderViolation(
  keys: readonly string[],
  calls: readonly EndedCall[],
): string | null {
  const overtaking = keys.map((key) => findOvertaking(key, calls)).find((it) => it !== null);
  if (overtaking) return overtaking;
  // A write with an unknown outcome can take effect at any time, so no result is predictable.
  const isInDoubt = calls.some(
    ({ request, result }) => result.kind === 'unknown' && request.op !== 'get',
  );
  return isInDoubt ? null : findWrongResult(calls);
}

/** Compares the log indexes and revisions of the successful calls for one key. */
function findOvertaking(key: string, calls: readonly EndedCall[]): string | null {
  let lastWrite: Success | undefined;
  let latestRead: Success | undefined;
  for (const [i, { request, result }] of calls.entries()) {
    if (result.kind !== 'ok' || !namesKey(request, key)) continue;
    const call = { name: describeCall(i, request), request, reply: result.reply };
    const overtaken = [lastWrite, latestRead].find(
      (earlier) => earlier && overtakes(call, earlier),
    );
    if (overtaken) return `${call.name} took effect before the same client's ${overtaken.name}`;
    if (request.op !== 'get') lastWrite = call;
    else if (Number(call.reply['at']) >= Number(latestRead?.reply['at'] ?? 0)) latestRead = call;
  }
  return null;
}

function overtakes({ request, reply }: Success, earlier: Success): boolean {
  const isBelow = (field: string, earlierField: string): boolean =>
    Number(reply[field]) < Number(earlier.reply[earlierField]);
  if (earlier.request.op !== 'get')
    return request.op === 'get' ? isBelow('at', 'rev') : isBelow('index', 'index');
  return hasChangedKey(request, reply) && Number(reply['rev']) <= Number(earlier.reply['at']);
}

function hasChangedKey({ op }: KvRequest, { deleted, swapped, found }: ReplyFields): boolean {
  if (op === 'put' || op === 'increment') return true;
  return deleted === true || swapped === true || (op === 'expire' && found === true);
}

function namesKey(request: KvRequest, key: string): boolean {
  const { op, prefix = '', from = '', to } = request;
  if (op === 'delete.range') return key.startsWith(prefix) && key >= from && (!to || key < to);
  if (op !== 'txn') return request.key === key;
  const steps = [...(request.then ?? []), ...(request.else ?? [])];
  return (request.if ?? []).some((it) => it.key === key) || steps.some((it) => namesKey(it, key));
}

/** Runs the calls one at a time against the model, without those that a fault has rejected. */
function findWrongResult(calls: readonly EndedCall[]): string | null {
  const model = new DatabaseModel();
  model.enable(NEWEST_VERSION);
  for (const [i, { request, result }] of calls.entries()) {
    if (result.kind === 'unknown') continue;
    if (result.kind === 'rejected' && !ARGUMENT_ERRORS.includes(result.code)) continue;
    const expected = selectOwnFields(
      request.op === 'get' ? model.read(request) : model.apply(request, i),
    );
    const actual = selectOwnFields(result.kind === 'ok' ? result.reply : result);
    if (isDeepStrictEqual(actual, expected)) continue;
    return `${describeCall(i, request)} returned ${JSON.stringify(actual)}, but the order of the calls gives ${JSON.stringify(expected)}`;
  }
  return null;
}

function selectOwnFields(reply: ReplyFields): ReplyFields {
  const { results } = reply;
  const fields = Object.entries(reply).filter(([name]) => OWN_FIELDS.includes(name));
  return {
    ...Object.fromEntries(fields),
    ...(Array.isArray(results) && { results: results.map(selectOwnFields) }),
  };
}

function describeCall(position: number, request: KvRequest): string {
  return `call ${position + 1} (${formatRequest(request)})`;
}
