/** Checks groups and keys while clock entries remove the rows of a purged queue, which `QueueModel` does at once. */
import assert from 'node:assert/strict';
import { openKvStateMachine } from '../../../../lib/kv/state-machine.ts';
import { NEWEST_VERSION } from '../../../../lib/raft/membership/cluster-version.ts';
import { Prng } from '../../../../lib/sim/prng.ts';
import { createMemoryStateMachine, enableVersion, grantLease } from './kv-driver.ts';
import { type AnyReply, QueueDriver } from './queue-driver.ts';
import { checkNoJobRows, checkStoredTotal } from './queue-rows.ts';
import { passTime } from './quota/workload.ts';

/** One entry removes about 1,000 jobs. */
const BACKLOG_JOBS = 2400;
const BATCH_JOBS = 800;
/** The later jobs use this many of the groups of the backlog. */
const REUSED_GROUPS = 5;
const STEPS = 60;
const CLEANUP_ENTRIES = 4;
const HOUR_MS = 3_600_000;

type RunningJob = { readonly id: number; readonly claim: number; readonly group: string };

/** Purges or deletes a large backlog, and keeps using its groups and keys. */
export function checkLargePurge(seed: number): void {
  const run = new LargePurge(new Prng(seed));
  run.purgeBacklog();
  for (let step = 0; step < STEPS; step += 1) run.step();
  run.drain();
}

class LargePurge {
  readonly #random: Prng;
  readonly #driver = new QueueDriver(enableVersion(createMemoryStateMachine(), NEWEST_VERSION));
  readonly #lease = grantLease(this.#driver.machine, HOUR_MS);
  readonly #limit: number;
  readonly #groupCount: number;
  /** By ID, the groups of the jobs that have yet to start, in the order of their publishes. */
  readonly #waiting = new Map<number, string>();
  #running: RunningJob[] = [];
  #usedKeys = 0;

  constructor(random: Prng) {
    this.#random = random;
    this.#limit = random.pick([0, 0, 2]);
    this.#groupCount = random.pick([REUSED_GROUPS, 1100, BACKLOG_JOBS]);
    passTime(this.#driver.machine, 0);
  }

  purgeBacklog(): void {
    const configure = () => this.#driver.run('configure', { maxRunningPerGroup: this.#limit });
    configure();
    for (let first = 0; first < BACKLOG_JOBS; first += BATCH_JOBS)
      this.#publish(Array.from({ length: BATCH_JOBS }, (_, i) => first + i));
    this.#take(2);
    const verb = this.#random.pick(['purge', 'purge', 'delete']);
    this.#driver.run(verb);
    this.#waiting.clear();
    if (verb === 'delete') this.#running = [];
    configure();
  }

  step(): void {
    const [random, driver] = [this.#random, this.#driver];
    const roll = random.between(0, 1);
    if (roll < 0.4) this.#publish([this.#pickPurgedJob()]);
    else if (roll < 0.6) this.#take(random.integer(1, 3));
    else if (roll < 0.8) this.#acknowledge(this.#running.splice(0, 1));
    else if (roll < 0.85) passTime(driver.machine, 0);
    else if (roll < 0.9) {
      const { tables, limits } = driver.machine.context;
      driver.machine = openKvStateMachine(tables, limits);
    } else if (roll < 0.98) {
      const id = random.pick([...this.#waiting.keys()]) ?? 1e6;
      const removed = Number(this.#waiting.delete(id));
      assert.equal(driver.run('remove', { ids: [id] }).removed, removed);
    } else {
      assert.equal(driver.run('purge').purged, this.#waiting.size);
      this.#waiting.clear();
    }
    const { ready, running } = driver.run('info');
    assert.deepEqual([ready, running], [this.#waiting.size, this.#running.length]);
  }

  /** Checks that every job runs once the background work is done, and that nothing remains. */
  drain(): void {
    for (let i = 0; i < CLEANUP_ENTRIES; i += 1) passTime(this.#driver.machine, 0);
    checkStoredTotal(this.#driver.machine);
    do {
      this.#acknowledge(this.#running.splice(0));
      this.#take(STEPS);
    } while (this.#running.length > 0);
    assert.deepEqual([...this.#waiting], [], 'jobs never got a turn after a large purge');
    checkNoJobRows(this.#driver.machine);
  }

  /** Returns the number of a job of the backlog whose key is unused. Its rows may be among the last to go. */
  #pickPurgedJob(): number {
    this.#usedKeys += 1;
    const base = this.#random.pick([0, 1100, 2000]) + REUSED_GROUPS * this.#usedKeys;
    return base + this.#random.integer(0, REUSED_GROUPS - 1);
  }

  #publish(numbers: readonly number[]): void {
    const isBacklog = numbers.length > 1;
    const groupOf = (n: number): number =>
      isBacklog ? n % this.#groupCount : this.#groupCount - 1 - (n % REUSED_GROUPS);
    const groups = numbers.map((n) => `group ${groupOf(n)}`);
    const keys = numbers.map((n) => `key ${n}`);
    const { ids, existing } = this.#driver.run('publish', { values: numbers, keys, groups });
    assert.equal(existing, undefined, 'a purged job has kept its key');
    if (!isBacklog) this.#checkTurn(ids[0], groups[0] as string);
    for (const [i, group] of groups.entries()) this.#waiting.set(ids[i], group);
  }

  /** Only jobs that have not been purged can hold a new one back. */
  #checkTurn(id: number, group: string): void {
    const others = [...this.#waiting.values(), ...this.#running.map((job) => job.group)];
    const isFull = others.filter((it) => it === group).length >= Math.max(1, this.#limit);
    const { held = false } = this.#driver.run('get', { job: id }).job;
    assert.equal(held, isFull, `job ${id} of ${group} is ${held ? 'held' : 'not held'}`);
  }

  #take(limit: number): void {
    const { claim } = this.#driver.run('take', { lease: this.#lease, limit });
    const jobs: AnyReply = claim ? this.#driver.machine.queues.readClaim('q', claim) : [];
    for (const { id, group, key } of jobs) {
      const [next] = [...this.#waiting].find(([, it]) => it === group) ?? [];
      assert.ok(id === next, `job ${id} started instead of job ${next} of ${group}`);
      assert.equal(this.#driver.run('get', { key }).job?.id, id, `job ${id} has lost its key`);
      this.#waiting.delete(id);
      this.#running.push({ id, claim, group });
      const count = this.#running.filter((job) => job.group === group).length;
      assert.ok(count <= Math.max(1, this.#limit), `${count} jobs of ${group} are running`);
    }
  }

  #acknowledge(jobs: readonly RunningJob[]): void {
    for (const { id, claim } of jobs)
      assert.deepEqual(this.#driver.run('ack', { claim, ids: [id] }).lost, []);
  }
}
