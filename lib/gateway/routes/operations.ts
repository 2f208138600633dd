import type { Result } from '../../client/client.ts';
import { RELAYED } from '../../client/common/internal-options.ts';
import type { SubmitOptions } from '../../client/common/request.ts';
import { formatArgs } from '../../protocol/client/audit-text.ts';
import { findOperation, isReadOnly } from '../../protocol/client/operations.ts';
import type { Logger } from '../../util/logger.ts';
import { isGranted } from '../access/grants.ts';
import { signLease } from '../access/leases.ts';
import type { Token } from '../access/tokens.ts';
import { readBody } from '../body.ts';
import type { Call } from '../call.ts';
import { rejectInexactExpectation } from '../inexact-values.ts';
import { formatResult, parseBody } from '../json.ts';
import {
  type FastRequest,
  type Operation,
  prepareFastRequest,
  prepareOperation,
} from '../operation.ts';
import type { RouteRequest, Services } from './context.ts';
import { applyIdempotencyKey } from './idempotency-key.ts';
import { waitForResult } from './job-results.ts';
import { relay } from './relay.ts';

/** `POST /v1/OPERATION` */
export async function serveOperation(services: Services, request: RouteRequest): Promise<void> {
  const { client, logger, parseQueue, takes } = services;
  const { call, name: op, isTyped } = request;
  const operation = parseRequest(request, await parseQueue.admit(call, await readBody(call)));
  if (operation.parsed === null) {
    // A plain `put` or `get` needs neither an owner nor priority.
    const options: SubmitOptions = { [RELAYED]: 'application', caller: call.token.name };
    const result = await client.request(op, operation.args, options);
    return call.reply(formatResult(result, isTyped), op === 'get' ? 'rejected' : 'unknown');
  }
  const { parsed } = operation;
  const format = (result: Result): string => formatResult(result, isTyped);
  if (parsed.op === 'queue.take') return await takes.serve(call, { ...operation, parsed }, format);
  if (parsed.op === 'queue.result' || parsed.op === 'queue.lost') {
    const result = await waitForResult(client, call, { ...operation, parsed });
    return call.reply(format(result), 'rejected');
  }
  audit(logger, call, operation);
  const result = await relay(services, call, operation);
  await rejectInexactExpectation(client, operation, result, isTyped);
  // Other results name the leases of keys, which may belong to anyone and must not be signed.
  const isOwnLease = findOperation(op, true)?.touches === 'leases' && 'lease' in result;
  const json = format(isOwnLease ? describeLease(call.token, result) : result);
  call.reply(json, isReadOnly(op, true) ? 'rejected' : 'unknown');
}

function parseRequest(
  { call, name, isTyped }: RouteRequest,
  body: Buffer,
): FastRequest | Operation {
  const fields = applyIdempotencyKey(call, name, body.length === 0 ? {} : parseBody(body));
  return (
    prepareFastRequest(call.token, name, fields, isTyped) ??
    prepareOperation(call.token, name, fields, isTyped)
  );
}

function describeLease(token: Token, result: Result): Result {
  // A ZeroMQ client can attach any key to the lease.
  const keys = (result['keys'] as readonly string[] | undefined)?.filter((key) =>
    isGranted(token.grants, { kind: 'key', action: 'read', key }),
  );
  return { ...result, lease: signLease(token, result['lease'] as number), keys };
}

/** Nodes see only the gateway's key. A request is logged first, in case its outcome stays unknown. */
function audit(logger: Logger, { token, responder }: Call, { parsed }: Operation): void {
  const log = (action: { readonly op: string }, txn?: string): void => {
    if (!findOperation(action.op, true)?.isAudited) return;
    const { op, ...args } = action;
    const origin = responder.describeOrigin();
    logger.info('gateway.audit', { token: token.name, op, args: formatArgs(args), ...origin, txn });
  };
  if (parsed.op !== 'txn') return log(parsed);
  for (const branch of ['then', 'else'] as const) {
    for (const step of parsed[branch] ?? []) log(step, branch);
  }
}
