import type { KvStateMachine } from '../../../../../lib/kv/state-machine.ts';
import { JOB_STATES } from '../../../../../lib/protocol/client/queue-fields.ts';
import { makeEntry } from '../../../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../../../lib/raft/log-clock.ts';
import { hasFeature, NEWEST_VERSION } from '../../../../../lib/raft/membership/cluster-version.ts';
import { EPOCH_MS } from '../../../../../lib/sim/env/host.ts';
import type { Prng } from '../../../../../lib/sim/prng.ts';
import { enableVersion, grantLease, openSession, type TestRequest, txn } from '../kv-driver.ts';

export const KEYS = ['a', 'b', 'c', 'd', 'e'];
export const QUEUES = ['first', 'second', 'third'];
const JOB_KEYS = ['k', 'k', 'l'.repeat(200)];
const GROUPS = ['g', 'h'.repeat(100), null];
const YEAR_MS = 31_536_000_000;

/** Applies a clock entry that also has the wall clock, which repeating jobs need. */
export function passTime(machine: KvStateMachine, ms: number): void {
  const wallMs = EPOCH_MS + machine.context.database.now + ms;
  machine.apply([makeEntry(machine.applied + 1, 1, 'clock', encodeClock(ms, wallMs))]);
}

/** Generates writes of every kind that stores something, on few keys and queues so that they clash. */
export class Workload {
  readonly lease: number;
  readonly session: number;
  readonly #random: Prng;
  #seq = 0;
  #hasKeys: boolean;
  #hasGroups: boolean;
  #publishes = 0;

  constructor(random: Prng, machine: KvStateMachine, version: number) {
    this.#hasKeys = hasFeature(version, 'jobKeys');
    this.#hasGroups = hasFeature(version, 'jobGroups');
    this.#random = random;
    this.lease = grantLease(machine, YEAR_MS);
    this.session = openSession(machine, YEAR_MS);
    passTime(machine, 0);
  }

  upgrade(machine: KvStateMachine): void {
    enableVersion(machine, NEWEST_VERSION);
    this.#hasKeys = true;
    this.#hasGroups = true;
  }

  /** @param machine Provides the claims that the write may settle. */
  next(machine: KvStateMachine): TestRequest {
    const write = this.#random.happens(0.3) ? this.#txn(machine) : this.#single(machine);
    if (this.#random.happens(0.5)) return write;
    this.#seq += 1;
    const acked = Math.max(0, this.#seq - this.#random.pick([1, 3, 10]));
    return { ...write, session: this.session, seq: this.#seq, acked };
  }

  /** Returns a write that stores or removes completed jobs or progress, or takes jobs for that. */
  nextForHistory(machine: KvStateMachine): TestRequest {
    const random = this.#random;
    const { queue, claim, ids } = this.#pickJobs(machine);
    return random.pick<TestRequest>([
      {
        op: 'queue.configure',
        queue,
        keepCompleted: random.pick([{}, { count: 2 }, { age: 1000 }]),
      },
      { op: 'queue.take', queue, lease: this.lease, limit: 3 },
      { op: 'queue.progress', queue, claim, job: ids[0], value: this.#text() },
      { op: 'queue.ack', queue, claim, ids, results: [{ id: ids[0], value: this.#text() }] },
      { op: 'queue.trim', queue, keep: 1 },
    ]);
  }

  put(): TestRequest {
    return { op: 'put', key: this.#random.pick(KEYS), value: this.#text() };
  }

  #txn(machine: KvStateMachine): TestRequest {
    const random = this.#random;
    const step = (): TestRequest =>
      random.happens(0.15) ? { op: 'get', key: random.pick(KEYS) } : this.#step(machine);
    const conditions = [{ key: random.pick(KEYS), expect: { absent: true } }];
    return txn(random.happens(0.5) ? conditions : [], [step(), step()], [step(), step(), step()]);
  }

  #step(machine: KvStateMachine): TestRequest {
    const random = this.#random;
    const key = random.pick(KEYS);
    return random.pick<() => TestRequest>([
      () => this.put(),
      () => ({ ...this.put(), ...random.pick([{ lease: this.lease }, { ttl: 1000 }]) }),
      () => ({ op: 'delete', key }),
      () => ({ op: 'delete.range', from: key, to: `${random.pick(KEYS)}~` }),
      () => ({ op: 'cas', key, expect: { absent: true }, value: this.#text() }),
      () => ({ op: 'increment', key, by: random.pick([1, 1e9]) }),
      () => ({ op: 'expire', key, ttl: 1000 }),
      () => this.#addLabels(this.#publish()),
      () => this.#publish(),
      () => ({ op: 'queue.ack', ...this.#pickJobs(machine) }),
      ...(this.#hasKeys ? this.#keyedSteps(machine) : []),
    ])();
  }

  #keyedSteps(machine: KvStateMachine): readonly (() => TestRequest)[] {
    const random = this.#random;
    const job = { queue: random.pick(['first', ...QUEUES]), key: random.pick(JOB_KEYS) };
    const publish = (
      options: object = random.pick([{}, {}, { delay: 500 }, { maxAttempts: 1 }]),
    ): TestRequest => ({
      op: 'queue.publish',
      ...job,
      values: [this.#text()],
      replace: random.happens(0.8),
      ...options,
    });
    const repeat = random.pick([{ every: 100 }, { cron: '* * * * * *', timeZone: 'Asia/Tokyo' }]);
    const remove = () => ({ op: 'queue.remove', ...random.pick([job, this.#pickRecent(machine)]) });
    const publishRepeating = () => this.#addLabels(publish({ repeat }));
    return [publish, publish, () => this.#addLabels(publish()), publishRepeating, remove];
  }

  /** Gives a publish groups, or a key for each value, in turn. */
  #addLabels(publish: TestRequest): TestRequest {
    if (!this.#hasGroups || publish['replace']) return publish;
    this.#publishes += 1;
    const { values, key, once, unique } = publish;
    const label = (names: readonly (string | null)[]) =>
      (values as unknown[]).map((_, i) => names[(this.#publishes + i) % names.length]);
    const hasKeys = (key ?? once ?? unique) === undefined && this.#publishes % 2 === 0;
    return {
      ...publish,
      groups: label(GROUPS),
      ...(hasKeys && { keys: label([...JOB_KEYS, 'm', null]) }),
    };
  }

  #pickRecent(machine: KvStateMachine): object {
    const { lastJob } = machine.context.database.queues.catalog.counters;
    const ids = [1, 2, 5].map((back) => Math.max(1, lastJob + 1 - back));
    return { queue: this.#random.pick(QUEUES), ids };
  }

  #single(machine: KvStateMachine): TestRequest {
    const random = this.#random;
    if (random.happens(0.5)) return this.#step(machine);
    const queue = random.pick(QUEUES);
    const { unplanned, lastPlan } = machine.context.database.queues.catalog.counters;
    if (unplanned > 0 && random.happens(0.3))
      return { op: 'queue.plan', serials: [lastPlan], times: [EPOCH_MS] };
    const worker = this.#hasKeys && random.happens(0.5) && { worker: 'host:1', prefetch: 1 };
    if (random.happens(0.4))
      return { op: 'queue.take', queue, lease: this.lease, limit: 3, ...worker };
    if (random.happens(0.5)) {
      const as = random.pick(['retry', 'dead', 'dead', 'unused']);
      const delay = random.pick([0, 500]);
      return { op: 'queue.release', ...this.#pickJobs(machine), as, delay, reason: this.#text() };
    }
    const keepDead = this.#hasKeys && { keepDead: random.pick([{}, { count: 1 }, { age: 1000 }]) };
    const configure = { op: 'queue.configure', maxAttempts: random.pick([1, 5]), ...keepDead };
    const others = ['retry', 'retry', 'purge', 'delete'].map((verb) => ({ op: `queue.${verb}` }));
    const remove = { op: 'queue.remove', ...this.#pickRecent(machine) };
    const purge = { op: 'queue.purge', state: random.pick(JOB_STATES) };
    return { ...random.pick([configure, remove, purge, ...others]), queue };
  }

  #publish(): TestRequest {
    const random = this.#random;
    const values = random.happens(0.3) ? Array(12).fill(1) : [this.#text(), this.#text()];
    const once = random.happens(0.5) && { once: `${random.pick(KEYS)}${this.#text()}` };
    const unique = random.happens(0.3) && {
      values: [this.#text()],
      unique: random.pick(['u', 'v'.repeat(200)]),
      replace: random.happens(0.5),
    };
    const priority = random.pick([0, 0, 3]);
    return {
      op: 'queue.publish',
      queue: random.pick(QUEUES),
      values,
      priority,
      ...once,
      ...unique,
    };
  }

  #pickJobs(machine: KvStateMachine): { queue: string; claim: number; ids: number[] } {
    const { catalog, claims } = machine.context.database.queues;
    const held = claims.firstOfLease(this.lease, 10);
    if (held.length === 0) return { queue: 'first', claim: 1, ids: [1] };
    const { id, queueId, jobs } = this.#random.pick(held);
    const ids = jobs.map((job) => job.id).slice(0, this.#random.pick([1, 3]));
    return { queue: catalog.findById(queueId)?.name ?? 'first', claim: id, ids };
  }

  #text(): string {
    return 'x'.repeat(this.#random.pick([1, 40, 70, 300, 301, 900]));
  }
}
