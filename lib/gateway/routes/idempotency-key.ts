import { isUtf8 } from 'node:buffer';
import { createHmac } from 'node:crypto';
import type { Result } from '../../client/client.ts';
import { KEY_BYTES_MAX } from '../../protocol/client/arguments.ts';
import { isReadOnly } from '../../protocol/client/operations.ts';
import { isObject } from '../../protocol/msgpack/decode.ts';
import type { Call } from '../call.ts';
import { rejection, throwBadRequest } from '../errors.ts';

/** The IETF draft defines the header as a string of RFC 8941, but most callers omit the quotes. */
const QUOTED = /^"((?:[^"\\]|\\["\\])*)"$/;

/**
 * Turns the header `Idempotency-Key` into the `once` argument of a publish. Other writes are rejected,
 * because their caller would wrongly believe that they are safe to repeat.
 */
export function applyIdempotencyKey(call: Call, op: string, fields: unknown): unknown {
  const header = call.responder.request.headers['idempotency-key'];
  if (typeof header !== 'string' || !isObject(fields)) return fields;
  if (isReadOnly(op, true)) return fields;
  if (op !== 'queue.publish') {
    throwBadRequest(
      `${op}: Idempotency-Key applies only to publishing jobs; remove the header. ` +
        'To make a write of keys safe to repeat, use cas or a txn with a condition',
    );
  }
  if (fields['once'] != null)
    throwBadRequest('Idempotency-Key and once are the same option; give only one');
  if (fields['keys'] != null)
    throwBadRequest('Idempotency-Key cannot be combined with keys; remove one of them');
  // Another token cannot compute this key, so it cannot occupy it with an explicit `once` either.
  const hmac = createHmac('sha256', call.token.leaseKey).update(`once/${parseKey(header)}`);
  return { ...fields, once: `http/${hmac.digest().toString('base64url', 0, 16)}` };
}

/**
 * Returns the result of a publish.
 *
 * @throws {HttpError} if it is no retry of the request that has used its `Idempotency-Key`.
 */
export function checkIsRetry(call: Call, result: Result): Result {
  const { differs, ids } = result;
  if (!differs || call.responder.request.headers['idempotency-key'] === undefined) return result;
  const message =
    `this Idempotency-Key has published job ${(ids as readonly number[])[0]} with another value; ` +
    'repeat a request with the same body, and give each new job a new key';
  throw rejection('BAD_REQUEST', message, 422);
}

function parseKey(header: string): string {
  const bare = QUOTED.exec(header)?.[1]?.replace(/\\(.)/g, '$1') ?? header;
  // Node.js decodes headers as Latin-1, which is what Python sends. curl sends UTF-8.
  const bytes = Buffer.from(bare, 'latin1');
  if (bytes.length === 0 || bytes.length > KEY_BYTES_MAX)
    throwBadRequest(
      `Idempotency-Key has ${bytes.length} bytes; send a key of 1 to ${KEY_BYTES_MAX} bytes`,
    );
  return isUtf8(bytes) ? bytes.toString() : bare;
}
