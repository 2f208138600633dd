import type { OperationResult } from '../../../lib/sim/history/operation.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import type { KvRequest } from '../history/kv-request.ts';
import type { QueueRequest, TakenJob } from '../history/queue-request.ts';
import { QueueRequests, RAW_QUEUES } from './queue-requests.ts';

/** The last name is long enough to split the jobs of one publish into several rows. */
export const GROUPS: readonly string[] = ['g', 'g', 'g', 'h', 'ü'.repeat(200)];
export const GROUP_STATES = ['ready', 'delayed', 'running', 'dead'] as const;
/** Other requests replace and remove the jobs with the first three keys. */
const KEYS: readonly (string | null)[] = ['a', 'b', 'c', 'd', 'e', 'f', null];
/** The first size holds no notice, and the second holds one, unless it is large. */
const TARGET_BYTES: readonly number[] = [20, 120, 1 << 20, 1 << 20];

type Request = QueueRequest & { readonly then?: readonly Request[] };

/** Returns whether a run with queues also has groups and dead letter queues. */
export function hasGroups({ seed, hasQueueDrills }: Plan): boolean {
  return hasQueueDrills || derivePrng(seed, 'groups').happens(0.5);
}

/**
 * Adds groups, a key for each value and dead letter queues to the requests of `QueueRequests`, so that
 * they meet every other operation and argument.
 */
export class GroupRequests extends QueueRequests {
  readonly #share: number;
  /** The last take that delivered jobs, and the acknowledgement of its jobs until they are settled here. */
  #take: Request | null = null;
  #unsettled: Request | null = null;

  /** @param share The probability that a publish has groups. The other additions scale with it. */
  constructor(plan: ConstructorParameters<typeof QueueRequests>[0], share: number) {
    super(plan);
    this.#share = share;
  }

  override draw(prng: Prng, id: number): KvRequest {
    const request =
      (prng.happens(this.#share / 2) && this.#work(prng)) ||
      (prng.happens(this.#share / 2)
        ? generateRequest(prng, id)
        : (super.draw(prng, id) as Request));
    return this.#addLabels(prng, request) as KvRequest;
  }

  override learn(request: Request, result: OperationResult): void {
    super.learn(request, result);
    if (request.op !== 'queue.take') return;
    const { claim, jobs = [] } = result.kind === 'ok' ? result.reply : { claim: null, jobs: [] };
    const [{ op, queue = '', lease = 0 }, ids] = [
      request,
      (jobs as TakenJob[]).map(({ id }) => id),
    ];
    this.#take = ids.length > 0 ? { op, queue, lease, limit: 3 } : null;
    if (ids.length > 0) this.#unsettled = { op: 'queue.ack', queue, claim: Number(claim), ids };
  }

  /** Takes and settles jobs as a worker does. The other requests seldom end several turns in a row. */
  #work(prng: Prng): Request | null {
    const jobs = this.#unsettled;
    if (jobs === null) return this.#take;
    this.#unsettled = null;
    const as = prng.pick(['dead', 'dead', 'retry'] as const);
    return prng.happens(0.4) ? jobs : { ...jobs, op: 'queue.release', as };
  }

  #addLabels(prng: Prng, request: Request): Request {
    const { op, then, values = [], replace, key, unique, once } = request;
    // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
    if (then) return { ...request, then: then.map((step) => this.#addLabels(prng, step)) };
    if (op !== 'queue.publish') return request;
    if (request.repeat && (request.group ?? request.groups) && prng.happens(0.8)) {
      const { replace: _, ...implied } = request;
      return implied;
    }
    // Any other repeated declaration has the group of the earlier one, which excludes `replace`.
    const { group: _, groups: __, ...plain } = request;
    const hasKeys = (key ?? unique ?? once) === undefined && prng.happens(this.#share / 2);
    const keyed = { ...plain, ...(hasKeys && { keys: values.map(() => prng.pick(KEYS)) }) };
    if (!prng.happens(replace ? this.#share / 2 : this.#share)) return keyed;
    const groups = prng.happens(0.5)
      ? { group: prng.pick(GROUPS) }
      : { groups: values.map(() => prng.pick([...GROUPS, null])) };
    return { ...keyed, ...groups, ...(replace && { replace: false }) };
  }
}

function generateRequest(prng: Prng, id: number): Request {
  const [op, queue] = ['queue.configure', prng.pick([...RAW_QUEUES, 'q4', 'q4'])];
  const others = [...new Set(RAW_QUEUES)].filter((name) => name !== queue);
  const values = Array.from({ length: prng.integer(1, 4) }, (_, i) => `${id}.${i}`);
  const limit = prng.happens(0.3) && { limit: prng.integer(1, 3) };
  if (prng.happens(0.4)) return generateGateRequest(prng, queue);
  if (prng.happens(0.3)) return generateRequestForGroup(prng, queue);
  return prng.pick<Request>([
    { op, queue, maxRunningPerGroup: prng.pick([0, 0, 1, 2, 3]) },
    { op, queue, deadLetterQueue: prng.pick([...others, '']) },
    { op, queue, deadLetterQueue: prng.pick(others), keepDead: { count: prng.integer(0, 1) } },
    { op, queue: prng.pick(['q2', 'q3']), maxBytes: prng.pick(TARGET_BYTES) },
    { op: 'queue.jobs', queue, group: prng.pick(GROUPS), ...limit },
    { op: 'queue.publish', queue, values, maxAttempts: prng.integer(1, 2) },
  ]);
}

/** Pauses a group or limits the rate of each. Most pauses end by themselves, so that jobs keep moving. */
function generateGateRequest(prng: Prng, queue: string): Request {
  const group = prng.pick(GROUPS);
  const rateLimitPerGroup = { count: prng.integer(1, 3), period: prng.pick([60, 300, 1000]) };
  return prng.pick<Request>([
    { op: 'queue.pause', queue, group, ...(prng.happens(0.7) && { for: prng.pick([0, 50, 600]) }) },
    { op: 'queue.resume', queue, group },
    { op: 'queue.configure', queue, rateLimitPerGroup: prng.happens(0.3) ? {} : rateLimitPerGroup },
    { op: 'queue.configure', queue, rateLimitPerGroup, maxRunningPerGroup: prng.pick([3, 8]) },
  ]);
}

/** Reads, retries or purges the jobs of one group, or lists the groups. */
function generateRequestForGroup(prng: Prng, queue: string): Request {
  const group = prng.pick(GROUPS);
  const state = prng.happens(0.6) && { state: prng.pick(GROUP_STATES) };
  const limit = prng.happens(0.5) && { limit: prng.integer(1, 2) };
  const schedules = prng.happens(0.3) && { keepRepeating: prng.happens(0.3) };
  return prng.pick<Request>([
    { op: 'queue.purge', queue, group, ...state, ...schedules },
    { op: 'queue.purge', queue, group, ...state },
    { op: 'queue.retry', queue, group },
    { op: 'queue.info', queue, group },
    { op: 'queue.jobs', queue, group, ...state, ...limit },
    { op: 'queue.dead', queue, group, ...limit },
    {
      op: 'queue.groups',
      queue,
      prefix: prng.pick(['', '', 'g', 'ü']),
      from: prng.pick(['', '', 'h']),
      ...limit,
    },
  ]);
}
