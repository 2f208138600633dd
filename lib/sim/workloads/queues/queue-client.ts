import { RaftmqError } from '../../../client/error.ts';
import { backOff, hasCode } from '../../../client/recipes/recipe-requests.ts';
import type { RequestOptions } from '../../../client/request.ts';
import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { SimHost } from '../../env/host.ts';
import type { ReplyFields } from '../../history/operation.ts';
import type { TakenJob } from '../../history/queue-model.ts';
import { derivePrng, type Prng } from '../../prng.ts';
import { ignoreRequestError, LOST_REPLY, SimRecipeClient } from '../recipe-client.ts';
import { QUEUE, type QueueContext } from './context.ts';

const HOST_ID_BASE = 2000;
const SESSION_OPS = ['queue.publish', 'queue.take', 'queue.ack', 'queue.release', 'txn'];
const SESSION_PROBABILITY = 0.5;
const SESSION_TTLS = 4;
const ATTEMPTS_MAX = 4;
/** Faults of the cluster alone rarely lose the reply to a take that has claimed jobs. */
const LOST_REPLY_PROBABILITY = 0.05;
const STALE_ACK_PROBABILITY = 0.1;
/** The errors that a session caches, so that they hold for every attempt of a write. */
const CACHED_CODES: readonly string[] = ['JOB_LOST', 'QUEUE_FULL', 'LEASE_EXPIRED'];

/** The client of one process. Half of the clients use a session, and retry unknown outcomes in it. */
export class SimQueueClient extends SimRecipeClient {
  readonly host: SimHost;
  readonly prng: Prng;
  /** The version that a successful queue operation has shown to be enabled, or 0. */
  clusterVersion = 0;
  readonly #context: QueueContext;
  readonly #usesSession: boolean;
  #session: unknown = null;
  #lastSeq = 0;

  /** Starts a new process. `number` is unique within a run. */
  constructor(context: QueueContext, number: number, mayUseSession = true) {
    const { sim } = context;
    const host = new SimHost(sim, HOST_ID_BASE + number);
    const prng = derivePrng(sim.plan.seed, 'queue client', number);
    super(sim, host, prng, prng.integer(1, sim.plan.size));
    this.host = host;
    this.prng = prng;
    this.#context = context;
    this.#usesSession = prng.happens(SESSION_PROBABILITY) && mayUseSession;
    host.start();
  }

  override async request(op: string, args: object, options?: RequestOptions): Promise<ReplyFields> {
    const { sim, checker } = this.#context;
    const sentAt = sim.eventQueue.now;
    const reply = await (this.#usesSession && SESSION_OPS.includes(op)
      ? this.#requestInSession(op, args, options)
      : this.#attempt(op, args, options));
    if (op.startsWith('queue.')) this.clusterVersion = OPERATIONS['queue.take'].since;
    if (op !== 'queue.take' || reply['claim'] === null) return reply;
    const jobs = reply['jobs'] as readonly TakenJob[];
    const { queue } = args as { readonly queue: string };
    checker.onTake(jobs, sentAt);
    if (queue === QUEUE && jobs.length > 0 && this.prng.happens(STALE_ACK_PROBABILITY))
      this.#sendStaleAck(Number(reply['claim']), jobs);
    return reply;
  }

  /** Repeats an idempotent request until it succeeds. */
  async insist(op: string, args: object): Promise<ReplyFields> {
    for (let attempt = 1; ; attempt += 1) {
      const reply = await this.request(op, args).catch(ignoreRequestError);
      if (reply !== null) return reply;
      await backOff(this.host.clock, attempt);
    }
  }

  async #attempt(op: string, args: object, options?: RequestOptions): Promise<ReplyFields> {
    const reply = await super.request(op, args, options);
    if (this.prng.happens(LOST_REPLY_PROBABILITY)) throw new RaftmqError(op, LOST_REPLY);
    return reply;
  }

  /** Acknowledges jobs with an earlier claim, as their last holder might. It must have no effect. */
  #sendStaleAck(claim: number, jobs: readonly TakenJob[]): void {
    const args = { queue: QUEUE, claim: claim - 1, ids: jobs.map(({ id }) => id) };
    super.request('queue.ack', args).catch(ignoreRequestError);
  }

  async #requestInSession(op: string, args: object, options?: RequestOptions) {
    const session = this.#session ?? (await this.#openSession());
    this.#lastSeq += 1;
    const numbered = { ...args, session, seq: this.#lastSeq };
    let doubt: RaftmqError | null = null;
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#attempt(op, numbered, options);
      } catch (reason) {
        if (!(reason instanceof RaftmqError) || CACHED_CODES.includes(reason.code)) throw reason;
        if (hasCode(reason, 'SESSION_EXPIRED')) this.#session = null;
        if (reason.outcome !== 'unknown' || attempt === ATTEMPTS_MAX) throw doubt ?? reason;
        doubt ??= reason;
      }
    }
  }

  async #openSession(): Promise<unknown> {
    const reply = await this.insist('session.open', { ttl: SESSION_TTLS * this.#context.ttlMs });
    this.#session = reply['session'];
    return this.#session;
  }
}
