import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../lib/client/client.ts';
import { eventually } from '../../support/wait.ts';

/** The timeout of calls and the TTL of leases. Only a hang exceeds it. */
export const PATIENT_MS = 60_000;
const PATIENT = { timeoutMs: PATIENT_MS };
const PAUSE_MS = 100;
/** The number of steps that each part of a load makes in `waitForProgress`. */
const PROGRESS_STEPS = 2;

export type Load = Pick<SteadyLoad, 'waitForProgress' | 'finish'>;

/**
 * Counted increments with a watch, jobs with a worker, and locks, all through one client of any
 * release. It is for procedures that callers must not notice, so every failed call is a violation.
 */
export class SteadyLoad {
  readonly #counts = { increments: 0, changes: 0, published: 0, jobs: 0, locks: 0 };
  readonly #client: Client;
  readonly #name: string;
  readonly #problems: unknown[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #audits: (() => Promise<void>)[] = [];
  #isStopped = false;

  private constructor(client: Client, name: string) {
    this.#client = client;
    this.#name = name;
  }

  /** @param name names the key, the queue and the locks, so each load of a cluster needs its own. */
  static async start(client: Client, name: string): Promise<SteadyLoad> {
    const load = new SteadyLoad(client, name);
    await load.#startIncrements();
    await load.#startLocks();
    load.#startJobs();
    await load.waitForProgress();
    return load;
  }

  /** Waits until every part of the load has advanced. It rejects after any violation. */
  async waitForProgress(): Promise<void> {
    const goals = Object.values(this.#counts).map((count) => count + PROGRESS_STEPS);
    await this.#waitFor('progress', () =>
      Object.values(this.#counts).every((count, i) => count >= (goals[i] as number)),
    );
  }

  /** Stops the load, and rejects if a call has failed, was lost or took effect twice. */
  async finish(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    const counts = this.#counts;
    await this.#waitFor(
      'the last change and job',
      () => counts.changes === counts.increments && counts.jobs === counts.published,
    );
    for (const audit of this.#audits) await audit();
    this.#throwIfViolated();
  }

  async #waitFor(description: string, isDone: () => boolean): Promise<void> {
    await eventually(() => {
      assert.ok(this.#problems.length > 0 || isDone(), JSON.stringify(this.#counts));
    }, `the load ${this.#name} did not reach ${description}`);
    this.#throwIfViolated();
  }

  #throwIfViolated(): void {
    if (this.#problems.length === 0) return;
    const [cause] = this.#problems;
    throw new Error(`the load ${this.#name} failed: ${this.#problems.join('; ')}`, { cause });
  }

  readonly #report = (problem: unknown): void => void this.#problems.push(problem);

  #repeat(step: () => Promise<void>): void {
    const loop = async (): Promise<void> => {
      while (!this.#isStopped) await step().then(() => sleep(PAUSE_MS));
    };
    this.#loops.push(loop().catch(this.#report));
  }

  async #startIncrements(): Promise<void> {
    const [client, key, counts] = [this.#client, this.#name, this.#counts];
    const watch = client.watch<number>({ key });
    await watch.ready;
    const consume = async (): Promise<void> => {
      for await (const { value } of watch) {
        assert.equal(value, ++counts.changes, `change ${counts.changes} has the value ${value}`);
      }
    };
    consume().catch(this.#report);
    this.#repeat(async () => {
      const { value } = await client.increment(key, 1, PATIENT);
      assert.equal(value, ++counts.increments, `increment ${counts.increments} returned ${value}`);
    });
    this.#audits.push(async () => {
      assert.equal((await client.get(key, PATIENT)).value, counts.increments);
      watch.close();
    });
  }

  /** One lock is held throughout, and another is acquired again and again. */
  async #startLocks(): Promise<void> {
    const acquire = (kind: string) =>
      this.#client.lock(`${this.#name}-${kind}`, { ttlMs: PATIENT_MS, ...PATIENT });
    const held = await acquire('held');
    let fence = held.fence;
    this.#repeat(async () => {
      const lock = await acquire('turns');
      assert.ok(lock.fence > fence, `the fence ${lock.fence} follows ${fence}`);
      fence = lock.fence;
      await lock.release();
      held.signal.throwIfAborted();
      this.#counts.locks += 1;
    });
    this.#audits.push(async () => void (await held.release()));
  }

  #startJobs(): void {
    const [queue, counts] = [this.#client.queue<number>(this.#name), this.#counts];
    const done = new Set<number>();
    const worker = queue.work(
      ({ value }) => {
        if (done.has(value)) this.#report(`job ${value} ran twice`);
        counts.jobs = done.add(value).size;
      },
      { ttlMs: PATIENT_MS, onError: this.#report },
    );
    this.#repeat(async () => {
      await queue.publish(counts.published + 1, PATIENT);
      counts.published += 1;
    });
    this.#audits.push(async () => {
      worker.signal.throwIfAborted();
      await worker.close();
      const { published, acknowledged } = await queue.info();
      assert.deepEqual([published, acknowledged], [counts.published, counts.published]);
    });
  }
}
