import type { Client, Election, Lock } from '../../../lib/client/client.ts';
import { hasCode, isTransient } from '../../../lib/client/common/error-policy.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { LibraryContext } from '../library/context.ts';
import { ignoreRequestError, LibraryProcess } from '../library/process.ts';

/** The workload that a process belongs to, which checks what the process reports. */
type Workload = {
  readonly sim: LibraryContext;
  readonly kind: 'lock' | 'election';
  readonly ttlMs: Millis;
  onAcquire(fence: number): void;
  /** Returns whether a later holder has acquired it already. */
  onLoss(fence: number): boolean;
  checkExclusive(fence: number): void;
};

/** The probability that a holder is paused before a step of its work, for up to three TTLs. */
const PAUSE_PROBABILITY = 0.2;
/** The probability of each of the less common calls and faults. */
const VARIATION_PROBABILITY = 0.15;
/** The most steps of a usual hold, and of a long one, which spans several renewals. */
const STEPS_MAX = { usual: 8, long: 32 };

/**
 * A client process that runs a random sequence of calls on the library's locks and
 * elections. It waits, gives up, works, proclaims, releases and closes its client, and it may be paused,
 * be killed or have its key deleted.
 */
export class RecipeProcess {
  readonly process: LibraryProcess;
  readonly #workload: Workload;
  #client!: Client;
  #election!: Election;
  #isHolder = false;
  /** True from the deletion of the holder's key until its signal aborts. */
  hasDeletedKey = false;

  constructor(workload: Workload, id: number) {
    this.#workload = workload;
    this.process = new LibraryProcess(workload.sim, id, workload.ttlMs);
  }

  get isHolder(): boolean {
    return this.process.host.isAlive && this.#isHolder;
  }

  start(): void {
    this.#connect();
    this.#runForever().catch((reason: unknown) => this.#workload.sim.fail(reason));
  }

  #connect(): void {
    this.#client = this.process.connect();
    this.#election = this.#client.election('work');
  }

  async #runForever(): Promise<never> {
    for (;;) {
      await this.process.sleep(1 / 4);
      const lock = await this.#acquire().catch(ignoreRequestError);
      if (lock === null) continue;
      this.#workload.onAcquire(lock.fence);
      this.#isHolder = true;
      const { sim, kind } = this.#workload;
      const belief = { what: `the ${kind} with fence ${lock.fence}`, proof: { key: lock.key } };
      const withdraw = sim.beliefs.add({ ...belief, host: this.process.host, holder: lock });
      await this.#work(lock).catch(ignoreRequestError);
      withdraw();
      if (!lock.signal.aborted && this.#varies())
        await this.#deleteKey(lock).catch(ignoreRequestError);
      this.#isHolder = false;
      await this.#giveUp(lock);
      invariant(lock.signal.aborted, `the ${this.#workload.kind} is still held after its release`);
    }
  }

  async #acquire(): Promise<Lock | null> {
    const { kind, ttlMs } = this.#workload;
    if (kind === 'lock' && this.#varies()) return await this.#client.tryLock('work', { ttlMs });
    const timeoutMs = this.#varies() ? this.process.prng.integer(1, ttlMs) : undefined;
    const options = { ttlMs, timeoutMs };
    let isWithdrawn = false;
    const withdraw = (): void => {
      isWithdrawn = true;
      void this.#giveUp(null);
    };
    const interrupt = this.#varies() ? withdraw : () => this.#varies() && this.#pause();
    const cancel = this.process.host.clock.after(
      this.process.prng.between(0, ttlMs / 2),
      interrupt,
    );
    try {
      const lock = await (kind === 'lock'
        ? this.#client.lock('work', options)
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
    const isLong = this.#varies();
    const stepsMax = isLong ? STEPS_MAX.long : STEPS_MAX.usual;
    for (let steps = this.process.prng.integer(1, stepsMax); steps > 0; steps -= 1) {
      if (!isLong && this.process.prng.happens(PAUSE_PROBABILITY)) this.#pause();
      await this.process.sleep(1 / 4);
      if (lock.signal.aborted) return await this.#checkGuard(lock);
      this.#workload.checkExclusive(lock.fence);
      if (this.#workload.kind === 'election' && this.#varies())
        await this.#election.proclaim(steps);
    }
  }

  /** Writes as a former holder whose work is late. The guard must stop that, whatever the clocks do. */
  async #checkGuard({ fence, guard }: Lock): Promise<void> {
    if (!this.#workload.onLoss(fence)) return;
    this.#isHolder = false;
    const then = [{ op: 'put', key: 'guarded', value: fence }] as const;
    const { succeeded } = await this.#client.txn({ if: [guard], then });
    invariant(!succeeded, `the guard of fence ${fence} holds, although there is a later holder`);
  }

  /** Deletes the holder's key, as an operator might, and waits for the holder to notice. */
  async #deleteKey(lock: Lock): Promise<void> {
    this.#isHolder = false;
    await this.#client.delete(lock.key);
    this.hasDeletedKey = true;
    while (!lock.signal.aborted) await this.process.sleep(1 / 4);
    this.hasDeletedKey = false;
  }

  /** Ends a hold, or a wait if `lock` is null, in one of the ways that an application can. */
  #giveUp(lock: Lock | null): Promise<void> {
    if (!this.#varies()) {
      if (this.#workload.kind === 'election') return this.#election.resign();
      if (lock !== null) return lock.release();
    }
    const closed = this.#client.close();
    this.#connect();
    return closed;
  }

  #varies(): boolean {
    return this.process.prng.happens(VARIATION_PROBABILITY);
  }

  #pause(): void {
    this.process.host.pause(this.process.prng.between(0, 3) * this.#workload.ttlMs);
  }
}
