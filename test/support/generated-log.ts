import { encodeRequest } from '../../lib/protocol/client/request.ts';
import { type Entry, makeEntry } from '../../lib/raft/log/entry.ts';
import { put, type TestRequest, txn } from '../unit/kv/state-machine-fixture.ts';

/** Returns the entry at `index` of a deterministic log, which separate processes can reproduce. */
export function generatedEntry(index: number): Entry {
  if (index % 50 === 0) return makeEntry(index, 1, 'noop');
  const { op, ...args } = generateRequest(index);
  return makeEntry(index, 1, 'command', encodeRequest(index, op, args));
}

export function generatedEntries(first: number, last: number): readonly Entry[] {
  return Array.from({ length: last - first + 1 }, (_, i) => generatedEntry(first + i));
}

function generateRequest(index: number): TestRequest {
  const key = `k${(index * 7919) % 500}`;
  if (index % 11 === 0) return { op: 'delete', key };
  if (index % 13 === 0) {
    return txn([{ key, expect: { absent: true } }], [put(key, index)], [put(`${key}/x`, index)]);
  }
  return put(key, Buffer.alloc(index % 300, index));
}
