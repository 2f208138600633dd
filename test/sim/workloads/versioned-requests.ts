import type { Prng } from '../../../lib/sim/prng.ts';
import type { KvRequest } from '../history/kv-request.ts';
import type { QueueRequest } from '../history/queue-request.ts';

/** What the key-value workload contributes to a generated request. */
export type RequestParts = {
  /** One of the workload's keys, which hold strings. */
  readonly key: string;
  /** A value that no other request writes. */
  readonly value: string;
  readonly ttlMs: number;
  /** A recently granted lease, if there is one. */
  readonly lease: number | undefined;
  /** A recent revision. */
  readonly rev: number;
};

/** These keys hold integers. Like the workload's other keys, they start with `k`. */
const COUNTERS = ['kn1', 'kn2'];
/** Few requests write this key, so that its TTL has time to expire. */
const QUIET_KEY = 'kq';
const PREFIXES = ['k', 'k', 'kn', 'k1'];

/** The errors that the requests of queue-requests.ts provoke on purpose. */
const QUEUE_ERRORS: Readonly<Record<string, string | readonly string[]>> = {
  'queue.publish': 'QUEUE_FULL',
  'queue.take': 'BAD_REQUEST',
  'queue.ack': 'JOB_LOST',
  'queue.result': ['JOB_FAILED', 'NO_RESULT', 'BAD_REQUEST'],
};

/** Generates a request that the state machine accepts only from cluster version 4 or 5 on. */
export function generateVersionedRequest(prng: Prng, parts: RequestParts): KvRequest {
  const roll = prng.between(0, 1);
  if (roll < 0.35) return generateRead(prng, parts);
  if (roll < 0.75) return generateWrite(prng, parts);
  const steps = Array.from({ length: prng.integer(2, 4) }, (_, i) =>
    prng.happens(0.25)
      ? generateRange(prng)
      : generateWrite(prng, { ...parts, value: `${parts.value}${i}` }),
  );
  // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
  return { op: 'txn', then: steps };
}

/**
 * Returns the codes with which a healthy cluster may reject one of these requests.
 * @param lacksMachine Whether a node had not applied the initial state of a machine before the request.
 */
export function expectedErrors(request: unknown, lacksMachine = false): readonly string[] {
  const fields = (request ?? {}) as KvRequest;
  // A member may lack the code, or may not have passed its trial yet.
  if (fields.op === 'machine.enable') return ['BAD_REQUEST'];
  if (lacksMachine && (fields.op === 'call' || fields.op === 'query')) return ['NOT_READY'];
  const parts = Array.isArray(fields.then) ? fields.then : [fields];
  const queueErrors = parts.flatMap(({ op }) => QUEUE_ERRORS[op] ?? []);
  // A job with a group cannot be replaced. The model of the queues checks which jobs have one.
  if (parts.some((part: QueueRequest) => part.replace ?? part.repeat))
    queueErrors.push('BAD_REQUEST');
  if (queueErrors.length > 0) return queueErrors;
  const mayFindString = parts.some(
    ({ op, key = '' }) => op === 'increment' && !COUNTERS.includes(key),
  );
  return mayFindString ? ['BAD_REQUEST'] : [];
}

function generateWrite(prng: Prng, { key, value, ttlMs, rev }: RequestParts): KvRequest {
  const counter = prng.pick(COUNTERS);
  const ttl = Math.ceil(ttlMs * prng.between(0.1, 1) ** 3);
  const recentRev = Math.max(1, rev - prng.integer(0, 4));
  const lifetime = prng.pick([{}, { ttl }, { lease: 'keep' }] as const);
  return prng.pick<KvRequest>([
    { op: 'put', key: QUIET_KEY, value, ttl },
    { op: 'put', key: QUIET_KEY, value },
    { op: 'increment', key: counter },
    { op: 'increment', key: counter, by: prng.integer(-5, 5) },
    { op: 'increment', key: counter, ttl, ...(prng.happens(0.5) && { by: prng.integer(-5, 5) }) },
    { op: 'expire', key: prng.pick([key, counter, QUIET_KEY]), ...(prng.happens(0.7) && { ttl }) },
    { op: 'cas', key, expect: { created: recentRev }, value, ...lifetime },
    // This one fails unless the key is absent.
    { op: 'increment', key },
    { op: 'put', key: counter, value: 0, ttl },
    { op: 'put', key, value, ttl },
    { op: 'put', key: prng.pick([key, QUIET_KEY]), value, lease: 'keep' },
    { op: 'cas', key, expect: { absent: true }, value, ttl },
    { op: 'cas', key: prng.pick([key, QUIET_KEY]), expect: { rev: recentRev }, value, ...lifetime },
    { op: 'delete.range', ...generateBounds(prng) },
  ]);
}

function generateBounds(prng: Prng): Omit<KvRequest, 'op'> {
  if (prng.happens(0.5)) return { prefix: prng.pick(PREFIXES) };
  return { from: prng.pick(['k', 'k1', 'k2']), to: prng.pick(['k3', 'kn2', QUIET_KEY, 'l']) };
}

function generateRange(prng: Prng): KvRequest {
  const range = { op: 'range', ...generateBounds(prng) };
  if (prng.happens(0.25)) return { ...range, countOnly: true };
  return {
    ...range,
    ...(prng.happens(0.5) && { reverse: true }),
    ...(prng.happens(0.5) && { limit: prng.integer(1, 3) }),
    ...(prng.happens(0.4) && { keysOnly: true }),
  };
}

function generateRead(prng: Prng, { key, lease, rev }: RequestParts): KvRequest {
  const since = Math.max(0, rev - prng.integer(0, 12));
  return prng.pick<KvRequest>([
    generateRange(prng),
    { op: 'get', key: prng.pick([key, QUIET_KEY, ...COUNTERS]), withTtl: true },
    {
      op: 'changes',
      since,
      prefix: prng.pick(PREFIXES),
      limit: prng.integer(1, 8),
      ...(prng.happens(0.7) && { withLeases: true }),
    },
    lease === undefined ? { op: 'lease.list' } : { op: 'lease.get', lease },
    { op: 'lease.list', limit: prng.integer(1, 3) },
  ]);
}
