import { type Change, type Client, type Lock, RaftmqError } from '../../client/client.ts';
import { Election } from '../../client/recipes/election.ts';
import { KeepAliveLease } from '../../client/recipes/keep-alive-lease.ts';
import { WaitQueue } from '../../client/recipes/wait-queue.ts';
import type { RequestOptions } from '../../client/request.ts';
import { backoffMs, shouldRetry } from '../../client/retry.ts';
import { isReadOnly } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import type { Millis } from '../../raft/types.ts';
import type { SimContext } from '../context.ts';
import { SimHost } from '../env/host.ts';
import type { ReplyFields } from '../history/operation.ts';
import { derivePrng, type Prng } from '../prng.ts';
import { invariant } from '../violation.ts';
import type { ReceivedReply, SimClients } from './clients.ts';

type RecipeContext = SimContext & {
  readonly clients: SimClients;
  waitFor(ms: Millis, condition: () => boolean, describeFailure: () => string): Promise<void>;
};

/** The client recipes that provide mutual exclusion. */
export const RECIPE_KINDS = ['lock', 'election'] as const;
type RecipeKind = (typeof RECIPE_KINDS)[number];

/** The possible lease TTLs, in maximum election timeouts. */
const TTL_ELECTION_TIMEOUTS = [2, 5];
/** The request timeout, in maximum election timeouts. */
const REQUEST_ELECTION_TIMEOUTS = 10;
/** In the liveness phase, a waiter must acquire within this many election timeouts plus TTLs. */
const ACQUIRE_ELECTION_TIMEOUTS = 20;
const ACQUIRE_TTLS = 20;
/** With more clock drift than this, a lease may expire before its holder knows. */
const DRIFT_MAX = 0.001;

/**
 * A workload in which clients contend for a lock or an election. It checks that fences increase and
 * that there is only one holder at a time.
 */
export class RecipeWorkload {
  readonly sim: RecipeContext;
  readonly kind: RecipeKind;
  readonly ttlMs: Millis;
  /** Two contenders, so that one waits while the other holds the lock. */
  readonly #contenders: readonly Contender[];
  #latestFence = 0;

  constructor(sim: RecipeContext, kind: RecipeKind) {
    const { seed, settings } = sim.plan;
    this.sim = sim;
    this.kind = kind;
    this.ttlMs = settings.electionMsMax * derivePrng(seed, 'programs').pick(TTL_ELECTION_TIMEOUTS);
    this.#contenders = [1, 2].map((number) => new Contender(this, number));
  }

  start(): void {
    for (const contender of this.#contenders) contender.start();
  }

  /**
   * Checks that a waiter acquires the lock, even after the holder is killed. Then stops all
   * contenders.
   */
  async checkLiveness(): Promise<void> {
    const { sim, kind } = this;
    const ms =
      ACQUIRE_TTLS * this.ttlMs + ACQUIRE_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    const waitFor = (condition: () => boolean, detail: string): Promise<void> =>
      sim.waitFor(
        ms,
        condition,
        () => `no client acquired the ${kind}${detail} within ${Math.round(ms)} ms`,
      );
    const findHolder = () => this.#contenders.find(({ isHolder }) => isHolder);
    await waitFor(() => findHolder() !== undefined, '');
    const fence = this.#latestFence;
    findHolder()?.host.stop();
    await waitFor(() => this.#latestFence > fence, ' after its holder crashed');
    for (const { host } of this.#contenders) host.stop();
  }

  onAcquire(fence: number): void {
    invariant(
      fence > this.#latestFence,
      `the ${this.kind} issued fence ${fence} after fence ${this.#latestFence}`,
    );
    this.#latestFence = fence;
  }

  onLoss(fence: number): void {
    if (fence < this.#latestFence) this.sim.checker.coverage.overtaken += 1;
  }

  /**
   * Checks that a contender that believes it holds the lock has the latest fence. The check is
   * skipped if clocks drift or jump, because the holder cannot know then.
   */
  checkExclusive(fence: number): void {
    const { clients, drift } = this.sim.plan;
    const mayHold = fence === this.#latestFence || !clients.hasLeaseReads || drift > DRIFT_MAX;
    invariant(
      mayHold,
      `two clients hold the ${this.kind}, with fences ${fence} and ${this.#latestFence}`,
    );
  }
}

const POLL_MS = 50;
const LOST_REPLY: ErrorReply = { ok: false, code: 'TIMEOUT', outcome: 'unknown', message: 'lost' };
/** The probability that a holder is paused before a step of its work, for up to three TTLs. */
const PAUSE_PROBABILITY = 0.2;
const CONTENDER_HOST_ID_BASE = 1000;

/**
 * A client process that repeatedly acquires the lock, works for a while and releases it. It runs
 * the production lock, election and lease code, and may be paused or killed. Its requests use the
 * simulated clients without sessions, so a write with an unknown outcome is never retried.
 */
class Contender {
  readonly host: SimHost;
  readonly #workload: RecipeWorkload;
  readonly #prng: Prng;
  readonly #client: Client;
  #node = 1;
  #isHolder = false;

  constructor(workload: RecipeWorkload, number: number) {
    this.#workload = workload;
    this.#prng = derivePrng(workload.sim.plan.seed, workload.kind, number);
    this.host = new SimHost(workload.sim, CONTENDER_HOST_ID_BASE + number);
    this.#client = this.#createClient();
  }

  get isHolder(): boolean {
    return this.host.isAlive && this.#isHolder;
  }

  start(): void {
    this.host.start();
    this.#runForever().catch((reason: unknown) => this.#workload.sim.fail(reason));
  }

  async #runForever(): Promise<never> {
    for (;;) {
      await this.#sleep(this.#prng.between(0, this.#workload.ttlMs / 4));
      try {
        await this.#acquireAndWork();
      } catch (reason) {
        if (!(reason instanceof RaftmqError)) throw reason;
      }
      this.#isHolder = false;
    }
  }

  async #acquireAndWork(): Promise<void> {
    const { ttlMs } = this.#workload;
    const lock = await this.#acquire();
    this.#workload.onAcquire(lock.fence);
    this.#isHolder = true;
    for (let steps = this.#prng.integer(1, 8); steps > 0; steps -= 1) {
      if (this.#prng.happens(PAUSE_PROBABILITY)) this.host.pause(this.#prng.between(0, 3) * ttlMs);
      await this.#sleep(this.#prng.between(0, ttlMs / 4));
      if (lock.signal.aborted) return this.#workload.onLoss(lock.fence);
      this.#workload.checkExclusive(lock.fence);
    }
    await lock.release();
  }

  #acquire(): Promise<Lock> {
    const { kind, ttlMs } = this.#workload;
    if (kind === 'lock')
      return new WaitQueue(this.#client, 'locks', 'work').acquire(null, { ttlMs });
    return new Election(this.#client, 'work').campaign('me', { ttlMs });
  }

  #sleep(ms: Millis): Promise<void> {
    return new Promise((resolve) => this.host.clock.after(ms, resolve));
  }

  #createClient(): Client {
    const send = this.#sendWithRetry.bind(this);
    const client = {
      lease: (ttl: number, options: RequestOptions = {}) =>
        KeepAliveLease.open(client as unknown as Client, ttl, options, this.host.clock),
      grantLease: (ttl: number, options?: RequestOptions) => send('lease.grant', { ttl }, options),
      renewLease: (lease: number, options?: RequestOptions) =>
        send('lease.keep', { lease }, options),
      revokeLease: (lease: number, options?: RequestOptions) =>
        send('lease.revoke', { lease }, options),
      put: (key: string, value: unknown, { lease }: { lease: number }) =>
        send('put', { key, value, lease }),
      prefix: (prefix: string, args: object) => send('range', { prefix, ...args }),
      watch: (options: WatchArgs) => this.#watch(options),
    };
    return client as unknown as Client;
  }

  async *#watch({ key, since, signal }: WatchArgs) {
    for (let known = since; !signal.aborted; ) {
      const { changes, at } = await this.#sendWithRetry('changes', { since: known, prefix: key });
      yield* (changes as readonly Change[]).filter((change) => change.key === key);
      known = Number(at);
      await this.#sleep(POLL_MS);
    }
  }

  /** Sends a request, and retries it in the same cases as the client library. */
  async #sendWithRetry(
    op: string,
    args: object,
    { timeoutMs }: RequestOptions = {},
  ): Promise<ReplyFields> {
    const { now } = this.host.clock;
    const { settings } = this.#workload.sim.plan;
    const endMs = now() + (timeoutMs ?? settings.electionMsMax * REQUEST_ELECTION_TIMEOUTS);
    for (let attempt = 1; ; attempt += 1) {
      const reply = (await this.#sendOnce({ op, ...args }, endMs - now())) ?? LOST_REPLY;
      if (reply.ok) return reply;
      const waitMs = backoffMs(attempt, this.#prng.between(0, 1));
      const isFinal = !shouldRetry(reply, op, isReadOnly(op));
      if (isFinal || now() + waitMs >= endMs) throw new RaftmqError(op, reply);
      await this.#sleep(waitMs);
    }
  }

  #sendOnce(request: object, timeoutMs: Millis): Promise<ReceivedReply> {
    const { clients, plan } = this.#workload.sim;
    return new Promise((resolve) => {
      clients.sendOnce(this.#node, request, timeoutMs, (reply) => {
        if (!reply?.ok) this.#node = this.#prng.integer(1, plan.size);
        this.host.run(() => resolve(reply));
      });
    });
  }
}

type WatchArgs = { readonly key: string; readonly since: number; readonly signal: AbortSignal };
