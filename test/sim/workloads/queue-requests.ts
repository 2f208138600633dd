import { JOB_STATES } from '../../../lib/protocol/client/queue-fields.ts';
import { EPOCH_MS } from '../../../lib/sim/env/host.ts';
import type { OperationResult, ReplyFields } from '../../../lib/sim/history/operation.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import type { KvRequest } from '../history/kv-request.ts';
import type { QueueRequest, TakenJob } from '../history/queue-request.ts';
import { HistoryRequests } from './history-requests.ts';
import { generateRepeat, redeclare } from './redeclarations.ts';

/** The queues of this workload. Most requests name the same one, so that its jobs get somewhere. */
export const RAW_QUEUES: readonly string[] = ['q1', 'q1', 'q1', 'q2', 'q3', 'q4'];
/** In the phase of keys, that is a queue with few other jobs. */
const KEYED_QUEUES: readonly string[] = ['q4', 'q4', 'q4', 'q4', 'q1'];
/** The selections of `queue.jobs`. */
export const LISTINGS = [
  ...JOB_STATES.map((state) => ({ state })),
  ...JOB_STATES.map((state) => ({ state, reverse: true })),
  { repeating: true },
] as const;
const ONCE_KEYS = 4;
const UNIQUE_KEYS = 2;
const JOB_KEYS: readonly string[] = ['a', 'a', 'b', 'c'];
const WORKERS: readonly string[] = ['host:1', 'host:2'];
/** The number of leases, claims and dead letters that are remembered for later requests. */
const RECENT_ITEMS = 4;
/** A few values of the first size fill a shared row, and one of the second needs a row of its own. */
const LARGE_VALUE_BYTES: readonly number[] = [1500, 4500];
/** A TTL that expires soon in any plan. */
const SHORT_TTL_MS = 100;

/**
 * The weights of the requests change with the phase. An even mix would purge or settle a job long
 * before it has crashed twice, or has been replaced while it runs.
 */
const PHASES = ['mixed', 'keys', 'crashes'] as const;
const PHASE_REQUESTS = 120;

type Request = QueueRequest & {
  readonly ttl?: number;
  readonly unused?: boolean;
  readonly then?: readonly (QueueRequest | KvRequest)[];
};
type Claim = { readonly queue: string; readonly claim: number; readonly ids: readonly number[] };
type Generate = (prng: Prng, queue: string, id: number) => Request;
type Weights = readonly [mixed: number, keys: number, crashes: number];

/**
 * Generates every operation of work queues, with every argument but `wait` and `after`, as a client of the wire
 * protocol may send it. Unlike the client library, it also settles jobs twice, repeats old serials,
 * and purges or deletes queues whose jobs are running. The history check judges the replies.
 */
export class QueueRequests {
  readonly #ttlMs: number;
  /** The recent leases, newest first, each with the serial of its last claim. */
  #leases: { readonly lease: number; serial: number }[] = [];
  /** The recent claims, newest first. */
  #claims: Claim[] = [];
  /** The jobs that were recently released as dead letters, newest first. */
  #dead: Claim[] = [];
  /** The jobs that were recently published, newest first. */
  #published: Claim[] = [];
  /** The recent publishes with a key, newest first. */
  #declared: QueueRequest[] = [];
  /** The last delivered job that had a key. */
  #keyed: { readonly queue: string; readonly key: string } | null = null;
  /** The claim of that job, and the same once the job has been removed. */
  #keyedClaim: Claim | null = null;
  #removedClaim: Claim | null = null;
  readonly #troubleMs: number;
  readonly #generators: readonly (readonly [Weights, Generate])[];
  readonly #history = new HistoryRequests();
  #drawn = 0;

  constructor({ clients, troubleMs }: Pick<Plan, 'troubleMs'> & { clients: { ttlMs: number } }) {
    this.#troubleMs = troubleMs;
    this.#ttlMs = clients.ttlMs;
    this.#generators = [
      [[13, 0, 1], (prng, queue, id) => this.#publish(prng, queue, `${id}`)],
      [[3, 16, 1], (prng, queue, id) => this.#publishWithKey(prng, queue, `${id}`)],
      [[12, 16, 16], (prng, queue) => this.#take(prng, queue)],
      [[3, 4, 0], (prng, queue) => ({ op: 'queue.ack', ...this.#pickJobs(prng, queue) })],
      [[3, 2, 0], (prng, queue) => this.#history.configure(prng, queue, this.#delay(prng))],
      [[3, 3, 0], (prng, queue) => this.#history.acknowledge(prng, this.#pickJobs(prng, queue))],
      [
        [3, 3, 0],
        (prng, queue, id) => this.#history.reportProgress(prng, this.#pickJobs(prng, queue), id),
      ],
      [[5, 3, 0], (prng, queue) => this.#history.inspect(prng, this.#pickAnyJobs(prng, queue))],
      [[8, 10, 1], (prng, queue, id) => this.#release(prng, queue, id)],
      [[4, 6, 0], (prng, queue, id) => this.#txn(prng, queue, id)],
      [[3, 2, 0], (prng, queue) => this.#configure(prng, queue)],
      [[0, 1, 2], (_, queue) => ({ op: 'queue.configure', queue, maxAttempts: 3, backoff: 1 })],
      [[3, 5, 1], (prng, queue) => this.#retry(prng, queue)],
      [[3, 0, 0], (prng, queue) => this.#setLimits(prng, queue)],
      [[0, 1, 2], (_, queue) => ({ op: 'queue.configure', queue, rateLimit: {}, maxRunning: 0 })],
      [[3, 3, 1], (prng, queue) => ({ op: 'queue.promote', ...this.#pickAnyJobs(prng, queue) })],
      [[3, 1, 0], (prng, queue) => this.#purge(prng, queue)],
      [[4, 2, 0], (prng, queue) => this.#remove(prng, queue)],
      [[2, 5, 1], (prng, queue, id) => this.#restart(prng, queue, id)],
      [[2, 2, 1], (prng, queue) => this.#readLost(prng, queue)],
      [[1, 0, 0], (_, queue) => ({ op: 'queue.pause', queue })],
      [[4, 2, 1], (_, queue) => ({ op: 'queue.resume', queue })],
      [[8, 6, 4], (prng, queue) => this.#readJobs(prng, queue)],
      [[1, 0, 0], (prng) => ({ op: 'queue.delete', queue: prng.pick([...new Set(RAW_QUEUES)]) })],
      [[2, 2, 1], (prng) => this.#replaceLease(prng)],
      [[10, 3, 3], (prng, queue) => this.#read(prng, queue)],
    ];
  }

  get #phase(): (typeof PHASES)[number] {
    return PHASES[Math.floor(this.#drawn / PHASE_REQUESTS) % PHASES.length] ?? 'mixed';
  }

  /** @param id The ID of the request, which makes its values unique. */
  draw(prng: Prng, id: number): KvRequest {
    this.#drawn += 1;
    const column = PHASES.indexOf(this.#phase);
    const generators = this.#generators.flatMap(([weights, generate]) =>
      Array<Generate>(weights[column] ?? 0).fill(generate),
    );
    const queue = prng.pick(this.#phase === 'keys' ? KEYED_QUEUES : RAW_QUEUES);
    return prng.pick(generators)(prng, queue, id) as KvRequest;
  }

  learn(request: Request, result: OperationResult): void {
    if (result.kind === 'ok') this.#learnFromReply(request, result.reply);
    const isExpired = result.kind === 'rejected' && result.code === 'LEASE_EXPIRED';
    if (isExpired || request.op === 'lease.revoke')
      this.#leases = this.#leases.filter(({ lease }) => lease !== request.lease);
  }

  #learnFromReply(request: Request, reply: ReplyFields): void {
    const { op, queue = '', serial = 0, ids = [] } = request;
    if (op === 'lease.grant')
      this.#leases = prepend({ lease: Number(reply['lease']), serial: 0 }, this.#leases);
    if (op === 'queue.publish')
      this.#published = prepend(
        { queue, claim: 0, ids: reply['ids'] as number[] },
        this.#published,
      );
    if (op === 'queue.publish' && request.key) this.#rememberDeclaration(request);
    if (request.as === 'dead') this.#dead = prepend({ queue, claim: 0, ids }, this.#dead);
    const jobs = op === 'queue.take' ? (reply['jobs'] as readonly TakenJob[]) : [];
    if (jobs.length === 0) return;
    const claim = { queue, claim: Number(reply['claim']), ids: jobs.map(({ id }) => id) };
    this.#claims = prepend(claim, this.#claims);
    const key = jobs.findLast((job) => job.key !== undefined)?.key;
    if (key !== undefined) [this.#keyed, this.#keyedClaim] = [{ queue, key }, claim];
    const holder = this.#leases.find(({ lease }) => lease === request.lease);
    if (holder) holder.serial = Math.max(holder.serial, serial);
  }

  #rememberDeclaration(request: Request & Pick<KvRequest, 'session' | 'seq' | 'acked'>): void {
    const { session: _, seq: __, acked: ___, ...declared } = request;
    const others = this.#declared.filter(
      (it) => it.queue !== request.queue || it.key !== request.key,
    );
    this.#declared = prepend(declared, others);
  }

  /** Returns a delay that is usually short enough to end during the run. */
  #delay(prng: Prng): number {
    return Math.floor(this.#ttlMs * prng.between(0, 1) ** 3);
  }

  #publish(prng: Prng, queue: string, prefix: string): Request {
    const unique = prng.happens(0.3) && { unique: `unique${prng.integer(1, UNIQUE_KEYS)}` };
    const once = prng.happens(0.25) && { once: `once${prng.integer(1, ONCE_KEYS)}` };
    const bytes = prng.happens(0.05) ? prng.pick(LARGE_VALUE_BYTES) : 0;
    const at = EPOCH_MS + prng.integer(0, Math.ceil(this.#troubleMs));
    return {
      op: 'queue.publish',
      queue,
      values: Array.from({ length: unique ? 1 : prng.integer(1, 5) }, (_, i) =>
        `${prefix}.${i}`.padEnd(bytes, '.'),
      ),
      ...(prng.happens(0.35) && (prng.happens(0.7) ? { delay: this.#delay(prng) } : { at })),
      ...(prng.happens(0.25) && { priority: prng.pick([0, 1, 1, 9, prng.integer(2, 8)]) }),
      ...once,
      ...(once && prng.happens(0.5) && { window: 1 + this.#delay(prng) }),
      ...unique,
      ...(unique && prng.happens(0.5) && { replace: true }),
      ...(prng.happens(0.15) && { maxAttempts: prng.integer(1, 3) }),
    };
  }

  #publishWithKey(prng: Prng, queue: string, prefix: string): Request {
    if (this.#declared.length > 0 && prng.happens(0.4))
      return redeclare(prng, prng.pick(this.#declared), prefix);
    const { unique: _, delay, at, once, window, ...request } = this.#publish(prng, queue, prefix);
    const key = prng.pick(JOB_KEYS);
    // A repeating job never frees its key, so some keys are spared.
    const repeat = key !== 'a' && prng.happens(0.6) && generateRepeat(prng);
    return {
      ...request,
      // The sizes differ, so that a replacement changes the size of the queue.
      values: [prefix.padEnd(prng.pick([0, 20]), '.')],
      key,
      replace: prng.happens(0.7),
      ...(repeat ? { repeat } : delay === undefined ? at && { at } : { delay }),
      ...(once && prng.happens(0.3) && { once, ...(window && { window }) }),
    };
  }

  #remove(prng: Prng, queue: string): Request {
    const op = 'queue.remove';
    if (prng.happens(0.4)) return { op, queue, key: prng.pick(JOB_KEYS) };
    return { op, ...this.#pickAnyJobs(prng, queue) };
  }

  /** Removes a job that is probably running, and publishes its key again. The next call may acknowledge it with steps. */
  #restart(prng: Prng, queue: string, id: number): Request {
    const removed = this.#removedClaim;
    this.#removedClaim = removed ? null : this.#keyedClaim;
    // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
    if (removed && prng.happens(0.7)) return { op: 'txn', then: [{ op: 'queue.ack', ...removed }] };
    const job = this.#keyed ?? { queue, key: prng.pick(JOB_KEYS) };
    const publish = prng.happens(0.6)
      ? { ...this.#publishWithKey(prng, queue, `${id}`), ...job }
      : { op: 'queue.publish', ...job, values: [`${id}`] };
    // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
    return { op: 'txn', then: [{ op: 'queue.remove', ...job }, publish] };
  }

  #readLost(prng: Prng, queue: string): Request {
    if (this.#leases.length === 0) return this.#grantLease(prng);
    const { claim: _, ...jobs } = this.#pickJobs(prng, queue);
    return { op: 'queue.lost', ...jobs, lease: prng.pick(this.#leases).lease };
  }

  #purge(prng: Prng, queue: string): Request {
    return {
      op: 'queue.purge',
      queue,
      ...(prng.happens(0.65) && { state: prng.pick(JOB_STATES) }),
      ...(prng.happens(0.7) && { keepRepeating: prng.happens(0.4) }),
    };
  }

  #grantLease(prng: Prng): Request {
    const isShort = this.#phase === 'crashes' || prng.happens(0.3);
    return {
      op: 'lease.grant',
      ttl: isShort ? SHORT_TTL_MS : Math.max(this.#ttlMs, 5 * SHORT_TTL_MS),
    };
  }

  #take(prng: Prng, queue: string): Request {
    if (this.#leases.length === 0) return this.#grantLease(prng);
    const { lease, serial: last } = prng.pick(this.#leases);
    const serial = Math.max(1, last + prng.pick([1, 1, 1, 0, -1]));
    return {
      op: 'queue.take',
      queue,
      lease,
      ...(prng.happens(0.7) && { limit: prng.integer(1, 4) }),
      ...(prng.happens(0.5) && { serial }),
      ...(prng.happens(0.4) && { worker: prng.pick(WORKERS) }),
      ...(prng.happens(0.25) && { prefetch: prng.integer(0, 3) }),
    };
  }

  /** Picks jobs of a recent claim, which may have lost them by now. */
  #pickJobs(prng: Prng, queue: string): Claim {
    const claim = this.#claims[prng.pick([0, 0, 1, 2, 3])] ?? this.#claims[0];
    if (!claim) return { queue, claim: 1, ids: [1] };
    return { ...claim, ids: [prng.pick(claim.ids), ...prng.some(claim.ids, 1)] };
  }

  /** Picks jobs that may be in any state, or gone. */
  #pickAnyJobs(prng: Prng, queue: string): Omit<Claim, 'claim'> {
    const recent = [...this.#published, ...this.#claims, ...this.#dead];
    const { queue: own, ids } = recent.length > 0 ? prng.pick(recent) : { queue, ids: [1] };
    return { queue: prng.happens(0.9) ? own : queue, ids: [prng.pick(ids), ...prng.some(ids, 1)] };
  }

  #readJobs(prng: Prng, queue: string): Request {
    const limit = prng.happens(0.3) && { limit: prng.integer(1, 3) };
    if (prng.happens(0.5)) return { op: 'queue.jobs', queue, ...prng.pick(LISTINGS), ...limit };
    if (prng.happens(0.4)) return { op: 'queue.get', queue, key: prng.pick(JOB_KEYS) };
    const { queue: own, ids } = this.#pickAnyJobs(prng, queue);
    return { op: 'queue.get', queue: own, job: prng.pick(ids) };
  }

  #release(prng: Prng, queue: string, id: number): Request {
    const as = prng.pick(['retry', 'retry', 'dead', 'dead', 'unused', 'interrupted'] as const);
    return {
      op: 'queue.release',
      ...this.#pickJobs(prng, queue),
      as,
      ...(as !== 'dead' && prng.happens(0.4) && { delay: prng.pick([0, this.#delay(prng)]) }),
      ...(prng.happens(0.5) && { reason: `reason ${id}` }),
    };
  }

  /** The `put` shows whether a transaction that a later step rejects has had an effect. */
  #txn(prng: Prng, queue: string, id: number): Request {
    const steps = Array.from({ length: prng.integer(1, 3) }, (_, i) =>
      prng.pick<() => Request>([
        () => this.#publish(prng, queue, `${id}.${i}`),
        () => this.#publishWithKey(prng, queue, `${id}.${i}`),
        () => ({ op: 'queue.ack', ...this.#pickJobs(prng, queue) }),
        () => this.#remove(prng, queue),
      ])(),
    );
    // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
    return { op: 'txn', then: [{ op: 'put', key: 'k1', value: `${id}:queued` }, ...steps] };
  }

  #configure(prng: Prng, queue: string): Request {
    const keepDead = {
      ...(prng.happens(0.5) && { count: prng.integer(0, 3) }),
      ...(prng.happens(0.4) && { age: 1 + this.#delay(prng) }),
    };
    return {
      op: 'queue.configure',
      queue,
      ...(prng.happens(0.6) && { maxAttempts: prng.integer(1, 4) }),
      ...(prng.happens(0.6) && { maxBytes: prng.pick([60, 200, 1 << 20]) }),
      ...(prng.happens(0.6) && { backoff: this.#delay(prng) }),
      ...(prng.happens(0.4) && { keepDead }),
      ...(prng.happens(0.3) && { redeliver: prng.happens(0.5) }),
    };
  }

  #setLimits(prng: Prng, queue: string): Request {
    const rateLimit = { count: prng.integer(1, 4), period: 1 + 2 * this.#delay(prng) };
    return {
      op: 'queue.configure',
      queue,
      ...(prng.happens(0.7) && { rateLimit: prng.happens(0.8) ? rateLimit : {} }),
      ...(prng.happens(0.6) && { maxRunning: prng.pick([0, 1, 3, 8]) }),
    };
  }

  #retry(prng: Prng, queue: string): Request {
    const op = 'queue.retry';
    if (this.#dead.length === 0 || prng.happens(0.3)) return { op, queue };
    const dead = prng.pick(this.#dead);
    const id = prng.pick(dead.ids);
    return { op, queue: dead.queue, ...(prng.happens(0.7) ? { ids: [id] } : { from: id }) };
  }

  #replaceLease(prng: Prng): Request {
    if (this.#leases.length < 2) return this.#grantLease(prng);
    const { lease } = prng.pick(this.#leases);
    const roll = prng.between(0, 1);
    const flags = { ...(roll < 0.5 && { unused: true }), ...(roll > 0.75 && { crashed: true }) };
    return { op: 'lease.revoke', lease, ...flags };
  }

  #read(prng: Prng, queue: string): Request {
    const roll = prng.between(0, 1);
    if (roll < 0.4) return { op: 'queue.info', queue };
    const limit = prng.happens(0.4) && { limit: prng.integer(1, 2) };
    if (roll < 0.75)
      return { op: 'queue.list', ...(prng.happens(0.3) && { from: queue }), ...limit };
    const from = prng.happens(0.3) && { from: this.#dead[0]?.ids[0] ?? 0 };
    return { op: 'queue.dead', queue, ...from, ...limit };
  }
}

function prepend<T>(item: T, items: readonly T[]): T[] {
  return [item, ...items].slice(0, RECENT_ITEMS);
}
