/** The requests and replies of the targets that send one frame per request. */
import type { BenchRequest, OnComplete } from '../lib/cli/bench/target.ts';
import { type BenchWorkload, createValue, keyName } from '../lib/cli/bench/workload.ts';
import { decodeReplies, encodeRequest } from '../lib/protocol/client/request.ts';
import { pack } from '../lib/protocol/msgpack/encode.ts';
import { Raw } from '../lib/protocol/msgpack/raw.ts';

export function createEncoder(workload: BenchWorkload): (request: BenchRequest) => Buffer {
  const value = new Raw(pack(createValue(workload)));
  const conditions = new Raw(pack([{ key: keyName(0), expect: { value } }]));
  return ({ id, op, key }) => {
    if (op !== 'txn') return encodeRequest(id, op, op === 'put' ? { key, value } : { key });
    // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
    return encodeRequest(id, op, { if: conditions, then: [{ op: 'put', key, value }] });
  };
}

export function reportReplies(frame: Buffer, onComplete: OnComplete): void {
  for (const decoded of decodeReplies(frame)) {
    if (typeof decoded === 'string' || decoded.id === null) onComplete(-1, 'UNREADABLE');
    else if (!decoded.reply.ok) onComplete(decoded.id, decoded.reply.code);
    else if (decoded.reply['found'] === false) onComplete(decoded.id, 'NOT_FOUND');
    else onComplete(decoded.id, decoded.reply['succeeded'] === false ? 'CONDITION_FAILED' : null);
  }
}
