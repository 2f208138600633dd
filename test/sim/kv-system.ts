import { SnapshottableKvStateMachine } from '../../lib/kv/snapshot-support.ts';
import type { OperationResult } from '../../lib/sim/history/operation.ts';
import { checkWitness } from '../../lib/sim/history/witness.ts';
import type { ClientsPlan, Plan } from '../../lib/sim/plan.ts';
import type { Prng } from '../../lib/sim/prng.ts';
import type { Workload } from '../../lib/sim/system-under-test.ts';
import type { SharedSessions } from '../../lib/sim/workloads/shared-sessions.ts';
import type { ExpiringSystem } from './checkers/long-expiry.ts';
import { readDatabasePlan } from './database-plan.ts';
import { openInMemory } from './env/database-memory.ts';
import type { FileTables } from './env/file-tables.ts';
import { DatabaseModel } from './history/database-model.ts';
import type { KvCondition, KvExpectation, KvRequest } from './history/kv-request.ts';
import { checkQueueResults, hideQueueResults } from './history/queue-results.ts';
import type { BuiltInSystem } from './simulation.ts';
import { generateColdKeyRequest } from './workloads/cold-keys.ts';
import { EXPIRING_IN_DATABASE } from './workloads/expiring-items.ts';
import { GroupRequests, hasGroups } from './workloads/group-requests.ts';
import { OrderedSessions } from './workloads/ordered-sessions.ts';
import { QueueRequests } from './workloads/queue-requests.ts';
import { generateVersionedRequest } from './workloads/versioned-requests.ts';

export const LIMITS = { valueBytes: 1 << 16, sessions: 1000, leases: 1000, digestEvery: 16 };

/** The share of the raw publishes that have groups. Held jobs make the other outcomes rarer. */
const GROUP_SHARE = 0.2;

/** raftmq's key-value database as a system under test. */
export const kvSystem: BuiltInSystem<KvRequest> = {
  openMachine(tables, plan) {
    const { historyRevs: revs, writeBack } = readDatabasePlan(plan);
    return openInMemory(
      tables as FileTables,
      { ...LIMITS, history: { revs, bytes: 1 << 20 } },
      writeBack,
    );
  },
  asking: (plan) => new KvWorkload(plan),
  checkHistory: (history) => {
    const [violation] = checkWitness(hideQueueResults(history), new DatabaseModel());
    return violation ? `${violation.rule}: ${violation.sentence}` : checkQueueResults(history);
  },
  digest: (stateMachine) => {
    if (!(stateMachine instanceof SnapshottableKvStateMachine)) return '';
    // Include the digest that nodes exchange, which must match whenever the databases match.
    const { index, sum } = stateMachine.digests.recent.at(-1) ?? { index: 0, sum: 0 };
    return `${stateMachine.digest()} ${index} ${sum}`;
  },
  hasTurns: true,
  watched: ({ clients }) => (clients.isWatched ? ['', 'k1', 'absent'] : []),
};

/**
 * The same database with work queues. Producers and workers use one through the client library, and
 * the other clients send every queue operation.
 */
export const queueSystem: ExpiringSystem<KvRequest> = {
  ...kvSystem,
  asking: (plan) =>
    new KvWorkload(
      plan,
      hasGroups(plan) ? new GroupRequests(plan, GROUP_SHARE) : new QueueRequests(plan),
    ),
  hasQueues: true,
  expiring: EXPIRING_IN_DATABASE,
};

const WRITES: readonly string[] = [
  'put',
  'delete',
  'cas',
  'increment',
  'expire',
  'delete.range',
  'txn',
  'lease.grant',
  'lease.keep',
  'queue.publish',
  'queue.take',
  'queue.ack',
  'queue.release',
  'queue.retry',
  'queue.promote',
  'queue.remove',
  'queue.purge',
  'queue.delete',
];

const COLD_KEY_PROBABILITY = 0.4;
const QUEUE_REQUEST_PROBABILITY = 0.7;

/**
 * The key-value workload. Half of its requests are reads, and each written value identifies its
 * request.
 */
class KvWorkload implements Workload<KvRequest> {
  readonly sessions?: SharedSessions<KvRequest>;
  readonly #plan: ClientsPlan;
  readonly #coldKeys: number;
  readonly #queueRequests: QueueRequests | undefined;
  /** The last rev and value that any client has seen for each key. */
  readonly #lastSeen = new Map<string, { rev: number; value: string | null }>();
  /** The granted leases, newest first. */
  readonly #leases: number[] = [];

  constructor(plan: Plan, queueRequests?: QueueRequests) {
    const { clients } = plan;
    this.#queueRequests = queueRequests;
    this.#plan = clients;
    this.#coldKeys = readDatabasePlan(plan).coldKeys;
    if (!clients.hasSessions) return;
    const open = { op: 'session.open', ttl: clients.ttlMs };
    this.sessions = new OrderedSessions(open, ({ op }) => WRITES.includes(op));
  }

  draw(prng: Prng, id: number): KvRequest {
    const { hasTransactions, hasLeases, paddingBytes } = this.#plan;
    if (this.#queueRequests && prng.happens(QUEUE_REQUEST_PROBABILITY))
      return this.#queueRequests.draw(prng, id);
    if (this.#coldKeys > 0 && prng.happens(COLD_KEY_PROBABILITY))
      return generateColdKeyRequest(prng, id, this.#coldKeys);
    const roll = prng.between(0, 1);
    const key = this.#generateKey(prng);
    const value = `${id}:${'.'.repeat(prng.integer(0, paddingBytes))}`;
    let request = this.#generateWrite(prng, key, value);
    if (roll < 0.5) request = this.#generateRead(key, roll * 2);
    else if (hasTransactions && roll < 0.58) request = this.#generateTxn(prng, id);
    else if (hasTransactions && roll > 0.85) {
      const [lease] = this.#leases;
      const parts = { key, value, ttlMs: this.#plan.ttlMs, lease, rev: this.#lastRev };
      return generateVersionedRequest(prng, parts);
    }
    return hasLeases && prng.happens(0.3) ? this.#generateLeaseRequest(prng, request, id) : request;
  }

  get #lastRev(): number {
    return Math.max(0, ...[...this.#lastSeen.values()].map(({ rev }) => rev));
  }

  #generateKey(prng: Prng): string {
    return `k${prng.integer(1, this.#plan.keys)}`;
  }

  #generateWrite(prng: Prng, key: string, value: string): KvRequest {
    const roll = prng.between(0, 1);
    if (roll < 0.65) return { op: 'put', key, value };
    if (roll < 0.8) return { op: 'delete', key };
    return { op: 'cas', key, expect: this.#generateExpectation(prng, key), value };
  }

  /**
   * Generates a condition that is usually based on the last known state, so that some conditions
   * hold.
   */
  #generateExpectation(prng: Prng, key: string): KvExpectation {
    const seen = this.#lastSeen.get(key);
    if (!seen || seen.value === null || prng.happens(0.2)) return { absent: true };
    return prng.happens(0.5) ? { rev: seen.rev } : { value: seen.value };
  }

  #generateRead(key: string, roll: number): KvRequest {
    const { hasTransactions, hasLeaseReads } = this.#plan;
    const last = this.#lastRev;
    if (roll < 0.08) return { op: 'get', key, read: 'stale' };
    if (roll < 0.16) return { op: 'get', key, read: 'stale', atLeast: last };
    if (hasTransactions && roll < 0.22) return { op: 'range', prefix: 'k' };
    // Request all changes from rev 0, which is eventually compacted.
    if (hasTransactions && roll < 0.23) return { op: 'changes', since: 0 };
    if (hasTransactions && roll < 0.28) return { op: 'changes', since: Math.max(0, last - 3) };
    return { op: 'get', key, read: hasLeaseReads && roll < 0.5 ? 'lease' : 'linearizable' };
  }

  #generateTxn(prng: Prng, id: number): KvRequest {
    const conditions = Array.from({ length: prng.integer(1, 2) }, (): KvCondition => {
      const key = this.#generateKey(prng);
      return { key, expect: this.#generateExpectation(prng, key) };
    });
    const steps = (branch: string): KvRequest[] =>
      Array.from({ length: prng.integer(1, 3) }, (_, i) => {
        const key = this.#generateKey(prng);
        if (prng.happens(0.3)) return { op: 'get', key };
        return this.#generateWrite(prng, key, `${id}:${branch}${i}`);
      });
    // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
    return { op: 'txn', if: conditions, then: steps('t'), else: steps('e') };
  }

  /** Replaces `request` with one that grants, renews, uses or revokes a lease. */
  #generateLeaseRequest(prng: Prng, request: KvRequest, id: number): KvRequest {
    const roll = prng.between(0, 1);
    if (this.#leases.length === 0 || roll < 0.15)
      return { op: 'lease.grant', ttl: this.#plan.ttlMs * prng.pick([1, 1, 2]) };
    const lease = prng.pick(this.#leases.slice(0, 4));
    if (roll < 0.3) return { op: 'lease.keep', lease };
    if (roll < 0.35) return { op: 'lease.revoke', lease };
    if (request.op === 'cas' && request.ttl === undefined) return { ...request, lease };
    return request.key ? { op: 'put', key: request.key, value: `${id}:leased`, lease } : request;
  }

  isLocal({ read }: KvRequest): boolean {
    return read === 'stale';
  }

  isFresh({ op, read }: KvRequest): boolean {
    return read === 'linearizable' || op === 'range';
  }

  learn(_: number, request: KvRequest, result: OperationResult): void {
    this.sessions?.onComplete(request);
    this.#queueRequests?.learn(request, result);
    if (result.kind !== 'ok') return;
    const { rev, value, found, deleted, swapped, lease } = result.reply;
    const { op, key } = request;
    if (op === 'lease.grant') this.#leases.unshift(Number(lease));
    if (key === undefined || typeof rev !== 'number' || swapped === false) return;
    const isAbsent = deleted !== undefined || found === false;
    const written = String(op === 'get' ? value : request.value);
    this.#lastSeen.set(key, { rev, value: isAbsent ? null : written });
  }
}
