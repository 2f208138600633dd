import assert from 'node:assert/strict';
import type { Queue } from '../../../../lib/kv/queues/queue.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import { JOB_STATES } from '../../../../lib/protocol/client/queue-fields.ts';
import { unpack } from '../../../../lib/protocol/msgpack/decode.ts';
import { makeEntry } from '../../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../../lib/raft/log-clock.ts';
import { FEATURES, NEWEST_VERSION } from '../../../../lib/raft/membership/cluster-version.ts';
import { EPOCH_MS } from '../../../../lib/sim/env/host.ts';
import { Prng } from '../../../../lib/sim/prng.ts';
import { DatabaseModel } from '../../history/database-model.ts';
import { QUEUE_READS, readQueues } from '../../history/queue-reads.ts';
import { asTaken, isTooNewFor } from '../../history/queue-request.ts';
import { listAllJobs, listJobs } from '../../history/queue-state.ts';
import { listUnplannedTicks } from '../../history/queue-times.ts';
import { GROUP_STATES, GROUPS, GroupRequests } from '../../workloads/group-requests.ts';
import { JobLives, WORKER_TTL_MS } from '../../workloads/job-lives.ts';
import { LISTINGS, QueueRequests } from '../../workloads/queue-requests.ts';
import { advanceTime, createMemoryStateMachine, enableVersion } from './kv-driver.ts';
import { type AnyReply, QueueDriver } from './queue-driver.ts';
import { checkNoJobRows, checkStoredTotal } from './queue-rows.ts';
import { predictStoredFields, readStoredFields } from './stored-jobs.ts';

const TTL_MS = 600;
const ONCE_WINDOW_MS = 24 * 3_600_000;
const MEMORY_STEPS = 1080;
const COMPARED_STEPS = 720;
const WALL_ERRORS_MS = [...Array<number>(12).fill(0), 1500, 1500, -5000, 86_400_000];
const REQUEST_PLAN = { clients: { ttlMs: TTL_MS }, troubleMs: 10_000 };
/** The room that a leader logs for notices. One without a large value takes about 100 bytes. */
const NOTICE_ROOMS = [0, 150, 400, 1 << 20, 1 << 20, 1 << 20];
const GROUP_LISTINGS = [...new Set(GROUPS)].flatMap((group) => [
  { group },
  ...GROUP_STATES.map((state) => ({ group, state })),
]);

/** Runs a seed in memory. It starts with the queues of an earlier cluster version. */
export function checkQueueModel(
  seed: number,
  machine: KvStateMachine = createMemoryStateMachine(),
): void {
  const run = new QueueModelRun(machine, FEATURES.deliveries - (seed % 4), seed);
  for (let step = 1; step <= MEMORY_STEPS; step += 1) {
    if (step === MEMORY_STEPS / 3) run.enable(NEWEST_VERSION);
    run.step();
    if (step % 10 === 0) run.compareQueues();
  }
  run.checkCleanup();
}

/** Runs a seed with groups and dead letter queues, on top of the jobs of an earlier cluster version. */
export function checkGroupModel(
  seed: number,
  machine: KvStateMachine = createMemoryStateMachine(),
): void {
  const run = new QueueModelRun(machine, FEATURES.jobGroups - 1 - (seed % 4), seed, true);
  for (let step = 1; step <= MEMORY_STEPS; step += 1) {
    if (step === MEMORY_STEPS / 12) run.enable(NEWEST_VERSION);
    run.step();
    if (step % 20 === 0) run.compareQueues();
    if (step % 60 === 0) checkStoredTotal(machine);
    if (step % (MEMORY_STEPS / 2) === 0) run.checkRemovals();
  }
  run.checkCleanup();
}

/** Runs a seed at the newest cluster version, and compares every job after each step. Even seeds have few jobs. */
export function checkEveryStep(seed: number): void {
  const lives = seed % 2 === 0 ? new JobLives(REQUEST_PLAN, 0.7) : undefined;
  const run = new QueueModelRun(
    createMemoryStateMachine(),
    NEWEST_VERSION,
    seed,
    seed % 6 !== 3,
    lives,
  );
  for (let step = 1; step <= COMPARED_STEPS; step += 1) {
    run.step();
    if (lives?.hasCrashed) run.pass(2 * WORKER_TTL_MS);
    run.compareJobs();
    if (step % 120 === 0) run.compareQueues();
  }
  run.checkRemovals();
  run.checkCleanup();
}

/**
 * Applies random queue operations to a state machine and to the model of the simulator. Its methods
 * throw an `AssertionError` if the two differ.
 */
export class QueueModelRun {
  readonly driver: QueueDriver;
  readonly model = new DatabaseModel();
  readonly #random: Prng;
  readonly #requests: QueueRequests;
  readonly #hasGroups: boolean;
  readonly #firstVersion: number;
  #steps = 0;
  #label = '';
  #comparedInputs = '';

  constructor(
    machine: KvStateMachine,
    version: number,
    seed: number,
    hasGroups: boolean = false,
    requests: QueueRequests = hasGroups
      ? new GroupRequests(REQUEST_PLAN, 0.7)
      : new QueueRequests(REQUEST_PLAN),
  ) {
    this.#hasGroups = hasGroups;
    this.#firstVersion = version;
    this.#requests = requests;
    this.driver = new QueueDriver(machine);
    this.#random = new Prng(seed);
    this.enable(version);
    this.#passTime(true);
  }

  enable(version: number): void {
    enableVersion(this.driver.machine, version);
    this.model.enable(version);
  }

  step(): void {
    this.#steps += 1;
    if (this.#random.happens(0.15)) this.#passTime(this.#random.happens(0.7));
    if (this.#random.happens(0.2)) this.#planTicks();
    if (this.#hasGroups && this.#random.happens(0.06)) this.#forwardNotices();
    const request = this.#draw();
    const reply = this.#send(request);
    const jobs = reply.claim ? this.#readClaim(request.queue, reply.claim) : [];
    this.#requests.learn(
      request,
      reply.ok ? { kind: 'ok', reply: { jobs, ...reply } } : { kind: 'rejected', code: reply.code },
    );
  }

  pass(ms: number): void {
    this.#passTime(true, ms);
  }

  /** Compares every field of every queue and job, both as replies show it and as it is stored. */
  compareJobs(): void {
    const [{ state }, { queues }] = [this.model.queues, this.driver.machine.context.database];
    const summaries: AnyReply[] = this.#send({ op: 'queue.list' }).queues;
    // Many steps change neither the checksum of the rows nor a job of the model.
    const inputs = JSON.stringify([queues.digestCounters, summaries, listAllJobs(state)]);
    if (inputs === this.#comparedInputs) return;
    this.#comparedInputs = inputs;
    for (const summary of summaries) {
      const { queue: name } = summary;
      for (const listed of JOB_STATES.filter((it) => summary[it] > 0))
        this.#send({ op: 'queue.jobs', queue: name, state: listed, limit: 1000 });
      const queue = queues.catalog.find(name) as Queue;
      if (queue.usesGroups === 1) this.#compareGroups(name);
      for (const job of state.queues.get(name)?.jobs.values() ?? []) {
        const stored = readStoredFields(queues, queue, job.id);
        this.#compare([job.id, stored], [job.id, predictStoredFields(state, job)]);
      }
    }
  }

  /** Compares the counts and every listing of every queue, in small pages. */
  compareQueues(): void {
    const { state } = this.model.queues;
    for (const queue of state.queues.keys()) {
      for (const listing of this.#hasGroups ? [...LISTINGS, ...GROUP_LISTINGS] : LISTINGS) {
        const request = { op: 'queue.jobs', queue, ...listing, limit: Infinity };
        if (isTooNewFor(request, state.version)) continue;
        this.#compare(this.#readAllPages(request), readQueues(state, request)['jobs']);
      }
      if (this.#hasGroups) this.#compareGroups(queue);
    }
    this.#send({ op: 'queue.list' });
  }

  /** Removes the jobs one by one, and checks that no row of a job, a key or a group remains. */
  checkRemovals(): void {
    for (const [queue, it] of this.model.queues.state.queues) {
      for (const { id, holder } of listJobs(it)) {
        this.#send({ op: 'queue.remove', queue, ids: [id] });
        if (holder) this.#send({ op: 'queue.ack', queue, claim: holder.claim, ids: [id] });
      }
      this.#send({ op: 'queue.purge', queue });
    }
    // A clock entry removes the rows of completed jobs.
    this.#passTime(false);
    checkNoJobRows(this.driver.machine);
  }

  /** Deletes every queue, and checks that only the row of the counters remains. */
  checkCleanup(): void {
    const { driver } = this;
    for (const queue of this.model.queues.state.queues.keys()) driver.run('delete', { queue });
    // Under the oldest rules, the `once` keys of a deleted queue stay until they expire.
    if (this.#firstVersion < FEATURES.jobControl) advanceTime(driver.machine, ONCE_WINDOW_MS);
    for (let i = 0; i < 3; i += 1) advanceTime(driver.machine, 2 * TTL_MS);
    const rows = { jobs: driver.countRows('jobs'), queues: driver.countRows('queues') };
    assert.deepEqual(rows, { jobs: 0, queues: 1 }, `rows remain: ${JSON.stringify(rows)}`);
  }

  #compareGroups(queue: string): void {
    const request = { op: 'queue.groups', queue };
    if (isTooNewFor(request, this.model.queues.state.version)) return;
    for (const { group } of this.#send(request).groups)
      this.#send({ op: 'queue.info', queue, group });
  }

  /** A node rejects the requests of a later version before they reach the log. */
  #draw(): AnyReply {
    const { version } = this.model.queues.state;
    for (;;) {
      const request = this.#requests.draw(this.#random, this.#steps);
      if (!isTooNewFor(request, version)) return request;
    }
  }

  #passTime(hasWallClock: boolean, ms: number = this.#random.integer(0, 150)): void {
    const { machine } = this.driver;
    const errorMs = this.#random.pick(WALL_ERRORS_MS);
    const wallMs = hasWallClock ? EPOCH_MS + this.model.now + ms + errorMs : undefined;
    // A wrong clock leaves a range open while a voter is missing.
    const hasRange = errorMs < 0 && this.model.queues.state.version >= FEATURES.clusterTime;
    const latestMs = wallMs && hasRange && ms % 2 === 0 ? wallMs - errorMs : undefined;
    machine.apply([makeEntry(machine.applied + 1, 1, 'clock', encodeClock(ms, wallMs, latestMs))]);
    this.model.pass(ms, wallMs, latestMs);
  }

  /** Acts as the leader, whose plan may also name a job that has changed since. */
  #planTicks(): void {
    const ticks = listUnplannedTicks(this.model.queues.state);
    if (ticks.length === 0) return;
    const stale = { serial: this.#random.integer(1, Number(ticks[0]?.serial)), tick: EPOCH_MS };
    const plan = [...ticks, stale];
    const [serials, times] = [plan.map(({ serial }) => serial), plan.map(({ tick }) => tick)];
    this.#send({ op: 'queue.plan', serials, times });
  }

  /** Acts as the leader of a cluster whose space comes and goes. */
  #forwardNotices(): void {
    const bytesMax = this.#random.happens(0.3) && { bytesMax: this.#random.pick([60, 1000]) };
    const names = [...this.model.queues.state.queues.keys()];
    const named = this.#random.happens(0.4) && { queues: [null, ...this.#random.some(names, 3)] };
    const room = this.#random.pick(NOTICE_ROOMS);
    const request = { op: 'queue.forward', room, ...bytesMax, ...named };
    if (!isTooNewFor(request, this.model.queues.state.version)) this.#send(request);
  }

  #send(request: AnyReply): AnyReply {
    const { model, driver } = this;
    const reply = driver.send(request);
    if (!QUEUE_READS.includes(request.op)) this.#label = JSON.stringify(request);
    const { ok: _, next, ...fields } = reply;
    if (request.op === 'queue.jobs') fields.more = next !== null;
    if (request.op === 'queue.groups') fields.next = next;
    if (QUEUE_READS.includes(request.op)) {
      this.#compare(
        reply.ok ? fields : { code: reply.code },
        readQueues(model.queues.state, request),
      );
      return reply;
    }
    const expected = model.apply(request, driver.machine.applied);
    if (reply.ok) this.#compare(reply, { ok: true, ...expected });
    else {
      const { code, removed } = reply;
      this.#compare({ ok: false, code, ...(removed && { removed }) }, expected);
    }
    return reply;
  }

  /** A repeated take may find that its claim has lost some jobs. */
  #readClaim(queue: string, claim: number): readonly AnyReply[] {
    const jobs = this.driver.machine.queues.readClaim(queue, claim).map((job) => ({
      ...job,
      value: (unpack(job.value.bytes) as AnyReply).value,
    }));
    const taken = this.model.queues.claims.get(claim) ?? [];
    this.#compare(
      jobs.map((job) => asTaken(job, taken)),
      taken.filter(({ id }) => jobs.some((job) => job.id === id)),
    );
    return jobs;
  }

  #readAllPages(request: object): AnyReply[] {
    const jobs: AnyReply[] = [];
    for (let after: unknown; after !== null;) {
      const page = this.driver.run('jobs', { ...request, after, limit: 2 });
      jobs.push(...page.jobs);
      after = page.next;
    }
    return jobs;
  }

  #compare(actual: unknown, expected: unknown): void {
    try {
      assert.deepEqual(actual, expected);
    } catch (error) {
      (error as Error).message =
        `step ${this.#steps}, after ${this.#label}: ${(error as Error).message}`;
      throw error;
    }
  }
}
