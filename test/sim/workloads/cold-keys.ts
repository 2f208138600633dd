import type { Prng } from '../../../lib/sim/prng.ts';
import type { KvRequest } from '../history/kv-request.ts';

/**
 * Generates a request for one of `count` keys that are rarely written twice. Together they fill the
 * memtable, so reads and deletes find their keys in every stage of a flush.
 *
 * @param id the ID of the request, which makes its value unique.
 */
export function generateColdKeyRequest(prng: Prng, id: number, count: number): KvRequest {
  const number = prng.integer(1, count);
  const key = toKey(number);
  const roll = prng.between(0, 1);
  if (roll < 0.25) {
    // A bulk write fills the memtable and the change log even if few requests succeed.
    const steps = Array.from({ length: prng.integer(4, 12) }, (_, i): KvRequest => {
      return { op: 'put', key: toKey(prng.integer(1, count)), value: `${id}:${i}` };
    });
    // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
    return { op: 'txn', then: steps };
  }
  if (roll < 0.65) return { op: 'put', key, value: `${id}:cold` };
  if (roll < 0.77) return { op: 'delete', key };
  if (roll < 0.8) return { op: 'delete.range', from: key, to: toKey(number + 5) };
  if (roll < 0.9) return { op: 'get', key, read: 'linearizable' };
  return { op: 'range', from: key, to: 'x', limit: prng.integer(1, 8) };
}

/** The keys sort after all others, and in the order of their numbers. */
function toKey(number: number): string {
  return `w${String(number).padStart(4, '0')}`;
}
