/** Checks the purges that take several entries, which `QueueModel` does at once: that of a group, and one that keeps many schedules. */
import assert from 'node:assert/strict';
import { openKvStateMachine } from '../../../../lib/kv/state-machine.ts';
import { NEWEST_VERSION } from '../../../../lib/raft/membership/cluster-version.ts';
import { Prng } from '../../../../lib/sim/prng.ts';
import { createMemoryStateMachine, enableVersion, grantLease } from './kv-driver.ts';
import { type AnyReply, QueueDriver } from './queue-driver.ts';
import { checkGroupCounts, checkNoJobRows, checkStoredTotal } from './queue-rows.ts';
import { passTime } from './quota/workload.ts';

/** One entry removes about 1,000 jobs, and moves 256 schedules. */
const BATCH_JOBS = 700;
const MANY_SCHEDULES = 600;
const STEPS = 50;
const HOUR_MS = 3_600_000;
const DELAY_MS = 300;

type RunningJob = { readonly id: number; readonly claim: number; readonly group?: string };

/** Purges the group `a` or its queue, and keeps using both. The seed chooses which, and the limit of the groups. */
export function checkSteppedPurge(seed: number): void {
  const run = new SteppedPurge(new Prng(seed), seed % 2 === 0, [0, 2, 400][seed % 3] as number);
  run.fill();
  run.purge();
  for (let step = 0; step < STEPS; step += 1) run.step();
  run.drain();
}

class SteppedPurge {
  readonly #random: Prng;
  readonly #driver = new QueueDriver(enableVersion(createMemoryStateMachine(), NEWEST_VERSION));
  readonly #lease = grantLease(this.#driver.machine, 10 * HOUR_MS);
  readonly #selector: { readonly group?: string };
  readonly #limit: number;
  /** The jobs that the purge must remove, and the later ones, which must all run. */
  readonly #purged = new Set<number>();
  readonly #awaited = new Set<number>();
  readonly #schedules = new Map<string, number>();
  #running: RunningJob[] = [];
  #reported = 0;
  #next: string | null = null;
  #reusedKeys = 0;

  constructor(random: Prng, isOfGroup: boolean, limit: number) {
    this.#random = random;
    this.#selector = isOfGroup ? { group: 'a' } : {};
    this.#limit = limit;
    passTime(this.#driver.machine, 0);
  }

  /** Gives the group jobs in every state, of which some repeat and are due. */
  fill(): void {
    const driver = this.#driver;
    driver.run('configure', { maxRunningPerGroup: this.#limit });
    this.#publishBacklog(0);
    this.#take(1);
    const [{ id, claim }] = this.#running.splice(0) as [RunningJob];
    driver.run('release', { claim, ids: [id], as: 'dead' });
    this.#take(2);
    for (let i = 0; i < (this.#selector.group ? 6 : MANY_SCHEDULES); i += 1) {
      const options = {
        key: `tick ${i}`,
        repeat: { every: HOUR_MS },
        ...(i % 3 === 0 && { group: 'a' }),
      };
      const { ids } = driver.run('publish', { values: [i], ...options });
      this.#schedules.set(options.key, ids[0]);
      if (i % 50 < 2) driver.run('promote', { ids });
    }
    for (const batch of [1, 2, 3, 4]) this.#publishBacklog(batch, batch > 2 ? DELAY_MS : 0);
    const { ids } = driver.run('publish', { values: [1, 2, 3], group: 'b' });
    for (const other of ids) (this.#selector.group ? this.#awaited : this.#purged).add(other);
    for (const job of this.#running) this.#purged.delete(job.id);
    checkGroupCounts(driver, 'q');
  }

  purge(): void {
    const reply = this.#driver.run('purge', { ...this.#selector, after: this.#next });
    this.#reported += reply.purged;
    this.#next = reply.next;
    if (this.#next === null) assert.equal(this.#reported, this.#purged.size, 'the purge miscounts');
  }

  step(): void {
    const [random, driver] = [this.#random, this.#driver];
    const roll = random.between(0, 1);
    if (roll < 0.25) this.#publishAgain();
    else if (roll < 0.5) this.#take(random.integer(1, 3));
    else if (roll < 0.65) this.#acknowledge(this.#running.splice(0, 2));
    else if (roll < 0.7) passTime(driver.machine, random.pick([0, 2 * DELAY_MS]));
    else if (roll < 0.75 && this.#next) this.purge();
    else if (roll < 0.8) {
      driver.machine.digest();
      const { tables, limits } = driver.machine.context;
      driver.machine = openKvStateMachine(tables, limits);
      Array.from(driver.machine.context.database.queues.count());
    } else this.#checkSchedule(random.pick([...this.#schedules.keys()]) as string);
  }

  /** Checks that the later jobs run, that the schedules remain, and that nothing else does. */
  drain(): void {
    const driver = this.#driver;
    if (this.#random.happens(0.5)) this.#finishTasks();
    while (this.#next) this.purge();
    this.#finishTasks();
    checkGroupCounts(driver, 'q');
    checkStoredTotal(driver.machine);
    do {
      this.#acknowledge(this.#running.splice(0));
      this.#take(1000);
    } while (this.#running.length > 0);
    assert.deepEqual([...this.#awaited], [], 'jobs that the purge must keep never ran');
    const { size } = this.#schedules;
    const { ready, delayed, dead, repeating } = driver.run('info');
    assert.deepEqual([ready, delayed, dead, repeating], [0, size, 0, size]);
    driver.run('purge', { keepRepeating: false });
    this.#finishTasks();
    checkNoJobRows(driver.machine);
  }

  #finishTasks(): void {
    const { machine } = this.#driver;
    do passTime(machine, 2 * DELAY_MS);
    while (machine.context.database.queues.tasks.count > 0);
  }

  #publishBacklog(batch: number, delay = 0): void {
    const values = Array.from({ length: BATCH_JOBS }, (_, i) => batch * BATCH_JOBS + i);
    const keys = values.map((n) => `key ${n}`);
    const { ids } = this.#driver.run('publish', { values, keys, group: 'a', delay });
    for (const id of ids) this.#purged.add(id);
  }

  /** Publishes with the key of a purged job. If the group has a free turn, the job must get it. */
  #publishAgain(): void {
    this.#reusedKeys += 1;
    const key = `key ${this.#random.integer(0, 4) * BATCH_JOBS + 300 + this.#reusedKeys}`;
    const delay = this.#random.pick([0, 0, DELAY_MS]);
    const { ids, added } = this.#driver.run('publish', { values: [key], key, group: 'a', delay });
    assert.ok(added, `a purged job has kept "${key}"`);
    this.#awaited.add(ids[0]);
    if (this.#limit > 2 || !this.#driver.run('get', { key }).job.held) return;
    const { jobs } = this.#driver.run('jobs', { group: 'a', limit: 1000 });
    const ahead = jobs.filter(
      ({ id, held, state }: AnyReply) => !this.#purged.has(id) && !held && state !== 'delayed',
    );
    assert.ok(ahead.length >= Math.max(1, this.#limit), 'a new job waits for purged ones');
  }

  #checkSchedule(key: string): void {
    const [driver, id] = [this.#driver, this.#schedules.get(key)];
    const { job } = driver.run('get', { key });
    assert.equal(job?.id, id, `the schedule "${key}" is missing`);
    const again = { values: [job.value], key, repeat: job.repeat, group: job.group };
    if (this.#random.happens(0.5)) assert.deepEqual(driver.run('publish', again).ids, [id]);
  }

  #take(limit: number): void {
    const { claim } = this.#driver.run('take', { lease: this.#lease, limit });
    const jobs: AnyReply = claim ? this.#driver.machine.queues.readClaim('q', claim) : [];
    for (const { id, group } of jobs) {
      assert.ok(this.#reported === 0 || !this.#purged.has(id), `the purged job ${id} has started`);
      this.#awaited.delete(id);
      this.#running.push({ id, claim, group });
      const count = this.#running.filter((job) => group && job.group === group).length;
      assert.ok(count <= Math.max(1, this.#limit), `${count} jobs of ${group} are running`);
    }
  }

  #acknowledge(jobs: readonly RunningJob[]): void {
    for (const { id, claim } of jobs)
      assert.deepEqual(this.#driver.run('ack', { claim, ids: [id] }).lost, []);
  }
}
