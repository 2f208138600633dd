import { isUtf8 } from 'node:buffer';
import { isReadOnly } from '../../protocol/client/operations.ts';
import { isObject } from '../../protocol/msgpack/decode.ts';
import type { Call } from '../call.ts';
import { throwBadRequest } from '../errors.ts';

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
  // Node.js decodes headers as Latin-1, which is what Python sends. curl sends UTF-8.
  const bytes = Buffer.from(header, 'latin1');
  return { ...fields, once: isUtf8(bytes) ? bytes.toString() : header };
}
