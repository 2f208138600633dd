import { RaftmqError } from '../../../client/error.ts';
import { backOff, hasCode } from '../../../client/recipes/recipe-requests.ts';
import type { RequestOptions } from '../../../client/request.ts';
import { SimHost } from '../../env/host.ts';
import type { ReplyFields } from '../../history/operation.ts';
import type { TakenJob } from '../../history/queue-model.ts';
import { derivePrng, type Prng } from '../../prng.ts';
import { ignoreRequestError, SimRecipeClient } from '../recipe-client.ts';
import type { QueueContext } from './context.ts';

const HOST_ID_BASE = 2000;
const SESSION_OPS = ['queue.publish', 'queue.take', 'queue.ack', 'queue.release', 'txn'];
const SESSION_PROBABILITY = 0.5;
const SESSION_TTLS = 4;
const ATTEMPTS_MAX = 4;
/** The errors that a session caches, so that they hold for every attempt of a write. */
const CACHED_CODES: readonly string[] = ['JOB_LOST', 'QUEUE_FULL', 'LEASE_EXPIRED'];

/** The client of one process. Half of the clients use a session, and retry unknown outcomes in it. */
export class SimQueueClient extends SimRecipeClient {
  readonly host: SimHost;
  readonly prng: Prng;
  readonly #context: QueueContext;
  readonly #usesSession: boolean;
  #session: unknown = null;
  #lastSeq = 0;

  /** Starts a new process. `number` is unique within a run. */
  constructor(context: QueueContext, number: number) {
    const { sim } = context;
    const host = new SimHost(sim, HOST_ID_BASE + number);
    const prng = derivePrng(sim.plan.seed, 'queue client', number);
    super(sim, host, prng, prng.integer(1, sim.plan.size));
    this.host = host;
    this.prng = prng;
    this.#context = context;
    this.#usesSession = prng.happens(SESSION_PROBABILITY);
    host.start();
  }

  override async request(op: string, args: object, options?: RequestOptions): Promise<ReplyFields> {
    const { sim, checker } = this.#context;
    const sentAt = sim.eventQueue.now;
    const reply = await (this.#usesSession && SESSION_OPS.includes(op)
      ? this.#requestInSession(op, args, options)
      : super.request(op, args, options));
    if (op === 'queue.take') checker.onTake(reply['jobs'] as readonly TakenJob[], sentAt);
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

  async #requestInSession(op: string, args: object, options?: RequestOptions) {
    const session = this.#session ?? (await this.#openSession());
    this.#lastSeq += 1;
    const numbered = { ...args, session, seq: this.#lastSeq };
    let doubt: RaftmqError | null = null;
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await super.request(op, numbered, options);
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
