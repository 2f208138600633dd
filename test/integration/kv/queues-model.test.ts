import test, { type ExecutionContext } from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { QueueDriver } from '../../unit/kv/queues/queues-fixture.ts';
import { advanceTime, enableVersion, LIMITS } from '../../unit/kv/state-machine-fixture.ts';

type ModelJob = {
  readonly id: number;
  readonly queue: string;
  readonly value: string;
  state: 'ready' | 'running' | 'delayed' | 'dead';
  readyAt: number;
  attempts: number;
  isIsolated: boolean;
  lease: number;
  claim: number;
};

const MAX_ATTEMPTS = 5;
const LEASE_TTL_MS = 2000;
const MARGIN_MS = 100;

/** Runs random operations on two databases, and on a plain list of jobs that predicts the results. */
class QueueModel {
  jobs: ModelJob[] = [];
  readonly #t: ExecutionContext;
  readonly #random: Prng;
  readonly #drivers: readonly QueueDriver[];
  /** The log time at which each lease expires. */
  readonly #leases = new Map<number, number>();
  #now = 0;

  constructor(t: ExecutionContext, seed: number, drivers: readonly QueueDriver[]) {
    this.#t = t;
    this.#random = new Prng(seed);
    this.#drivers = drivers;
  }

  each<T>(action: (driver: QueueDriver) => T): T {
    const [first, second] = this.#drivers.map(action);
    this.#t.deepEqual(first, second);
    return first as T;
  }

  step(): void {
    const queue = this.#random.pick(['a', 'b']);
    const roll = this.#random.between(0, 100);
    if (roll < 22) this.#publish(queue);
    else if (roll < 50) this.#take(queue);
    else if (roll < 85) this.#settle();
    else if (roll < 94) this.advance(this.#random.pick([50, 300, 1200]));
    else if (roll < 96) this.#revoke();
    else if (roll < 99) this.#retryDead(queue);
    else this.clear(queue, this.#random.pick(['purge', 'delete']));
    const own = this.jobs.filter((job) => job.queue === queue);
    const expected = { ready: 0, running: 0, delayed: 0, dead: 0, bytes: 0 };
    for (const job of own) {
      expected[job.state] += 1;
      expected.bytes += pack(job.value).length;
    }
    this.#t.like(
      this.each((driver) => driver.run('info', { queue })),
      expected,
    );
  }

  advance(ms: number): void {
    this.each(({ machine }) => advanceTime(machine, ms));
    this.#now += ms;
    for (const [lease, at] of this.#leases) if (at <= this.#now) this.#endLease(lease, 'expired');
    for (const job of this.jobs) {
      if (job.state === 'delayed' && job.readyAt <= this.#now) job.state = 'ready';
    }
  }

  clear(queue: string, verb: string): void {
    this.each((driver) => driver.run(verb, { queue }));
    const isKept = (job: ModelJob) => verb === 'purge' && job.state === 'running';
    this.jobs = this.jobs.filter((job) => job.queue !== queue || isKept(job));
  }

  #publish(queue: string): void {
    const random = this.#random;
    const values = Array.from({ length: random.pick([1, 2, 7, 30]) }, (_, i) =>
      `${this.#now}/${i}`.padEnd(random.pick([1, 100, 100, 900, 5000])),
    );
    const delay = random.pick([0, 0, 0, 400]);
    const { ids } = this.each((driver) => driver.run('publish', { queue, values, delay }));
    for (const [i, value] of values.entries()) {
      const unused = { attempts: 0, isIsolated: false, lease: 0, claim: 0 };
      this.jobs.push({ id: ids[i], queue, value, ...this.#schedule(delay), ...unused });
    }
  }

  #schedule(delay: number): Pick<ModelJob, 'state' | 'readyAt'> {
    if (delay === 0) return { state: 'ready', readyAt: this.#now };
    return { state: 'delayed', readyAt: this.#now + delay + MARGIN_MS };
  }

  #take(queue: string): void {
    if (this.#leases.size < 3) {
      const { lease } = this.each((driver) =>
        driver.send({ op: 'lease.grant', ttl: LEASE_TTL_MS }),
      );
      this.#leases.set(lease, this.#now + LEASE_TTL_MS + MARGIN_MS);
    }
    const lease = this.#random.pick([...this.#leases.keys()]);
    const limit = this.#random.pick([1, 3, 20]);
    const ready = this.jobs
      .filter((job) => job.queue === queue && job.state === 'ready')
      .sort((a, b) => a.readyAt - b.readyAt || a.id - b.id);
    const holdsIsolated = this.#heldBy(lease).some((job) => job.isIsolated);
    const isolated = ready.filter((job) => job.isIsolated).slice(0, holdsIsolated ? 0 : 1);
    const expected = [...isolated, ...ready.filter((job) => !job.isIsolated)].slice(0, limit);
    const { claim, jobs } = this.each((driver) => driver.take(lease, limit, { queue }));
    for (const job of expected) {
      Object.assign(job, { state: 'running', attempts: job.attempts + 1, lease, claim });
    }
    this.#t.deepEqual(
      jobs,
      expected.map(({ id, attempts, value }) => ({ id, attempt: attempts, value })),
    );
  }

  #heldBy(lease: number): ModelJob[] {
    return this.jobs.filter((job) => job.state === 'running' && job.lease === lease);
  }

  #settle(): void {
    const delivered = this.jobs.filter((job) => job.claim > 0);
    if (delivered.length === 0) return;
    const { queue, claim } = this.#random.pick(delivered);
    const named = delivered.filter((job) => job.claim === claim && this.#random.happens(0.7));
    if (named.length === 0) return;
    const as = this.#random.pick(['ack', 'ack', 'ack', 'retry', 'retry', 'dead', 'unused']);
    const delay = as === 'retry' ? this.#random.pick([0, 200]) : undefined;
    const args = { queue, claim, ids: named.map(({ id }) => id) };
    const { lost } = this.each((driver) =>
      as === 'ack' ? driver.run('ack', args) : driver.run('release', { ...args, as, delay }),
    );
    const idsOf = (jobs: ModelJob[]) => jobs.map(({ id }) => id);
    this.#t.deepEqual(lost, idsOf(named.filter((job) => job.state !== 'running')));
    for (const job of named.filter(({ state }) => state === 'running')) {
      if (as === 'ack') this.jobs.splice(this.jobs.indexOf(job), 1);
      else if (as === 'unused') Object.assign(job, { state: 'ready', attempts: job.attempts - 1 });
      else {
        const isDead = as === 'dead' || job.attempts >= MAX_ATTEMPTS;
        Object.assign(job, isDead ? { state: 'dead' } : this.#schedule(delay ?? 0));
        job.isIsolated = false;
      }
    }
  }

  #revoke(): void {
    const [lease] = this.#leases.keys();
    if (lease === undefined) return;
    const unused = this.#random.happens(0.5);
    this.each((driver) => driver.send({ op: 'lease.revoke', lease, unused }));
    this.#endLease(lease, unused ? 'unused' : 'revoked');
  }

  #endLease(lease: number, end: 'expired' | 'revoked' | 'unused'): void {
    this.#leases.delete(lease);
    for (const job of this.#heldBy(lease)) {
      if (end === 'unused') job.attempts -= 1;
      job.state = job.attempts >= MAX_ATTEMPTS ? 'dead' : 'ready';
      job.isIsolated = job.state === 'ready' && (job.isIsolated || end === 'expired');
    }
  }

  #retryDead(queue: string): void {
    const dead = this.jobs.filter((job) => job.queue === queue && job.state === 'dead');
    const { jobs } = this.each((driver) => driver.run('dead', { queue, limit: 1000 }));
    const pick = ({ id, value, attempts }: ModelJob) => ({ id, value, attempts });
    this.#t.deepEqual(jobs.map(pick), dead.map(pick));
    this.each((driver) => driver.run('retry', { queue }));
    for (const job of dead) Object.assign(job, { ...this.#schedule(0), attempts: 0 });
  }
}

test('queues on disk follow a model across restarts, and leave no row behind', async (t) => {
  const directory = temporaryDirectory(t);
  const open = async () =>
    (await openDatabase({ directory, lastLogIndex: 1e9, limits: LIMITS })).machine;
  const [onDisk, inMemory] = [new QueueDriver(enableVersion(await open(), 5)), new QueueDriver()];
  t.teardown(() => onDisk.machine.close());
  const model = new QueueModel(t, 1, [onDisk, inMemory]);
  const stepsPerRestart = runLength(70, 200);
  for (let step = 1; step <= 3 * stepsPerRestart; step += 1) {
    model.step();
    if (step % stepsPerRestart !== 0) continue;
    await onDisk.machine.close();
    onDisk.machine = await open();
    model.each(({ machine }) => machine.digest());
  }
  for (const queue of ['a', 'b']) model.clear(queue, 'delete');
  for (let i = 0; i < 3; i += 1) model.advance(LEASE_TTL_MS);
  // Only the row of the counters remains.
  t.deepEqual([onDisk.countRows('jobs'), onDisk.countRows('queues')], [0, 1]);
});
