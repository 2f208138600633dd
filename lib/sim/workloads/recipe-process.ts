import { sleep } from '../../client/recipes/clock.ts';
import { Contenders } from '../../client/recipes/contenders.ts';
import { Election } from '../../client/recipes/election.ts';
import type { Lock } from '../../client/recipes/lock.ts';
import { hasCode, isTransient } from '../../client/recipes/recipe-requests.ts';
import { WaitQueue } from '../../client/recipes/wait-queue.ts';
import type { Millis } from '../../raft/types.ts';
import { SimHost } from '../env/host.ts';
import { derivePrng, type Prng } from '../prng.ts';
import { invariant } from '../violation.ts';
import { ignoreRequestError, type RecipeContext, SimRecipeClient } from './recipe-client.ts';

/** The workload that a process belongs to, which checks what the process reports. */
type Workload = {
  readonly sim: RecipeContext;
  readonly kind: 'lock' | 'election';
  readonly ttlMs: Millis;
  onAcquire(fence: number): void;
  onLoss(fence: number): void;
  checkExclusive(fence: number): void;
};

/** The probability that a holder is paused before a step of its work, for up to three TTLs. */
const PAUSE_PROBABILITY = 0.2;
/** The probability of each of the less common calls and faults. */
const VARIATION_PROBABILITY = 0.15;
const HOST_ID_BASE = 1000;

/**
 * A client process that runs a random sequence of calls on the production lock, election and lease
 * code. It waits, gives up, works, proclaims, releases and closes its client, and it may be paused,
 * be killed or have its key deleted.
 */
export class RecipeProcess {
  readonly host: SimHost;
  readonly #workload: Workload;
  readonly #prng: Prng;
  readonly #client: SimRecipeClient;
  #contenders!: Contenders;
  #election!: Election;
  #isHolder = false;
  /** True from the deletion of the holder's key until its signal aborts. */
  hasDeletedKey = false;

  constructor(workload: Workload, number: number) {
    this.#workload = workload;
    this.#prng = derivePrng(workload.sim.plan.seed, workload.kind, number);
    this.host = new SimHost(workload.sim, HOST_ID_BASE + number);
    this.#client = new SimRecipeClient(workload.sim, this.host, this.#prng);
    this.#connect();
  }

  get isHolder(): boolean {
    return this.host.isAlive && this.#isHolder;
  }

  start(): void {
    this.host.start();
    this.#runForever().catch((reason: unknown) => this.#workload.sim.fail(reason));
  }

  #connect(): void {
    this.#contenders = new Contenders({ client: this.#client, clock: this.host.clock });
    this.#election = new Election(this.#contenders, 'work');
  }

  async #runForever(): Promise<never> {
    for (;;) {
      await this.#sleep(1 / 4);
      const lock = await this.#acquire().catch(ignoreRequestError);
      if (lock === null) continue;
      this.#workload.onAcquire(lock.fence);
      this.#isHolder = true;
      await this.#work(lock).catch(ignoreRequestError);
      this.#isHolder = false;
      await this.#giveUp(lock);
      invariant(lock.signal.aborted, `the ${this.#workload.kind} is still held after its release`);
    }
  }

  async #acquire(): Promise<Lock | null> {
    const { kind, ttlMs } = this.#workload;
    const queue = new WaitQueue(this.#contenders, 'locks', 'work');
    if (kind === 'lock' && this.#varies()) return await queue.tryAcquire({ ttlMs });
    const timeoutMs = this.#varies() ? this.#prng.integer(1, ttlMs) : undefined;
    const options = { ttlMs, timeoutMs };
    let isWithdrawn = false;
    const withdraw = (): void => {
      isWithdrawn = true;
      void this.#giveUp(null);
    };
    const interrupt = this.#varies() ? withdraw : () => this.#varies() && this.#pause();
    const cancel = this.host.clock.after(this.#prng.between(0, ttlMs / 2), interrupt);
    try {
      const lock = await (kind === 'lock'
        ? queue.acquire(null, options)
        : this.#election.campaign('candidate', options));
      invariant(!isWithdrawn, `a waiter acquired the ${kind} after it had withdrawn`);
      return lock;
    } catch (reason) {
      const isTimeout = timeoutMs !== undefined && hasCode(reason, 'TIMEOUT');
      const isRecoverable = isTransient(reason) || hasCode(reason, 'LEASE_EXPIRED');
      invariant(isTimeout || !isRecoverable, `a waiter for the ${kind} failed: ${reason}`);
      throw reason;
    } finally {
      cancel();
    }
  }

  async #work(lock: Lock): Promise<void> {
    for (let steps = this.#prng.integer(1, 8); steps > 0; steps -= 1) {
      if (this.#prng.happens(PAUSE_PROBABILITY)) this.#pause();
      await this.#sleep(1 / 4);
      if (lock.signal.aborted) return this.#workload.onLoss(lock.fence);
      this.#workload.checkExclusive(lock.fence);
      if (this.#workload.kind === 'election' && this.#varies())
        await this.#election.proclaim(steps);
    }
    if (this.#varies()) await this.#deleteKey(lock);
  }

  /** Deletes the holder's key, as an operator might, and waits for the holder to notice. */
  async #deleteKey(lock: Lock): Promise<void> {
    this.#isHolder = false;
    await this.#client.request('delete', { key: lock.key });
    this.hasDeletedKey = true;
    while (!lock.signal.aborted) await this.#sleep(1 / 4);
    this.hasDeletedKey = false;
  }

  /** Ends a hold, or a wait if `lock` is null, in one of the ways that an application can. */
  #giveUp(lock: Lock | null): Promise<void> {
    if (!this.#varies()) {
      if (this.#workload.kind === 'election') return this.#election.resign();
      if (lock !== null) return lock.release();
    }
    const closed = this.#contenders.close();
    this.#connect();
    return closed;
  }

  #varies(): boolean {
    return this.#prng.happens(VARIATION_PROBABILITY);
  }

  #pause(): void {
    this.host.pause(this.#prng.between(0, 3) * this.#workload.ttlMs);
  }

  /** Sleeps for a random time of up to this many TTLs. */
  #sleep(ttls: number): Promise<void> {
    return sleep(this.host.clock, this.#prng.between(0, ttls * this.#workload.ttlMs));
  }
}
