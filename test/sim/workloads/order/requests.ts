/** Generates requests for a few keys, and makes each with the method that an application would use. */
import type { Client, Expect, RequestOptions, Txn } from '../../../../lib/client/client.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import type { KvExpectation, KvRequest } from '../../history/kv-request.ts';

/** No key expires before its calls have been checked. */
const TTL_MS = 30 * 86_400_000;
/** The first entry of a log grants no lease. */
const MISSING_LEASE = 1;
/** Few values, so that conditions often hold. An increment of the record is rejected. */
const VALUES: readonly unknown[] = [1, 2, { tags: ['a'] }];

/** @param keys In ascending order. They are all the keys that start with `prefix`. */
export function generateRequest(prng: Prng, prefix: string, keys: readonly string[]): KvRequest {
  if (prng.happens(0.08)) return { op: 'get', key: prng.pick(keys), withTtl: true };
  if (prng.happens(0.8)) return generateStep(prng, prefix, keys);
  const steps = (): readonly KvRequest[] =>
    Array.from({ length: prng.integer(1, 2) }, () => generateStep(prng, prefix, keys));
  const conditions = prng.some(keys, 2).map((key) => ({ key, expect: generateExpectation(prng) }));
  // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
  return { op: 'txn', if: conditions, then: steps(), else: steps() };
}

/** Returns a transaction with a step for most of the keys, so that it has several earlier calls. */
export function generateWideTxn(prng: Prng, prefix: string, keys: readonly string[]): KvRequest {
  const named = keys.filter((_, i) => i === 0 || prng.happens(0.7));
  const then = named.map((key) => generateStep(prng, prefix, [key]));
  return { op: 'txn', then };
}

function generateStep(prng: Prng, prefix: string, keys: readonly string[]): KvRequest {
  const [key, value] = [prng.pick(keys), prng.pick(VALUES)];
  if (prng.happens(0.08))
    return prng.pick<KvRequest>([
      { op: 'delete.range', prefix: prng.pick([prefix, key]) },
      { op: 'delete.range', from: key, to: `${prefix}~` },
      { op: 'put', key, value, lease: MISSING_LEASE },
    ]);
  return prng.pick<KvRequest>([
    { op: 'put', key, value },
    { op: 'put', key, value, ttl: TTL_MS },
    { op: 'delete', key },
    { op: 'cas', key, expect: generateExpectation(prng), value },
    { op: 'increment', key },
    { op: 'expire', key, ttl: TTL_MS },
    { op: 'get', key },
  ]);
}

function generateExpectation(prng: Prng): KvExpectation {
  return prng.happens(0.25) ? { absent: true } : { value: prng.pick(VALUES) };
}

export function callMethod(
  client: Client,
  request: KvRequest,
  options: RequestOptions,
): Promise<object> {
  const { op, key = '', value, ttl, lease, prefix, from = null, to = null } = request;
  switch (op) {
    case 'put':
      return client.put(key, value, {
        ...options,
        ...(ttl && { ttlMs: ttl }),
        ...(lease && { lease }),
      });
    case 'delete':
      return client.delete(key, options);
    case 'cas':
      return client.cas(key, request.expect as Expect, value, options);
    case 'increment':
      return client.increment(key, 1, options);
    case 'expire':
      return client.expire(key, ttl ?? null, options);
    case 'delete.range':
      return prefix ? client.deletePrefix(prefix, options) : client.deleteRange(from, to, options);
    case 'txn':
      return client.txn(toTxn(request), options);
    default:
      return client.get(key, { ...options, ...(request.withTtl && { withTtl: true }) });
  }
}

function toTxn(request: KvRequest): Txn {
  const [then, otherwise] = [request.then, request.else].map((steps) =>
    steps?.map(({ ttl, ...step }) => (ttl ? { ...step, ttlMs: ttl } : step)),
  );
  return { if: request.if, then, else: otherwise } as Txn;
}
