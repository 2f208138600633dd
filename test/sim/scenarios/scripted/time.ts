/**
 * The invariants of docs/internals/design-decisions.md#time, with wrong clocks, steps and outages. They are judged by
 * simulated time, which no node knows.
 */
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import type { Millis, NodeId } from '../../../../lib/raft/types.ts';
import { EPOCH_MS } from '../../../../lib/sim/env/host.ts';
import { derivePrng, type Prng } from '../../../../lib/sim/prng.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { txn } from '../models/kv-driver.ts';
import type { AnyReply } from '../models/queue-driver.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

const DAY_MS = 86_400_000;
const HOUR_MS = 3_600_000;
const OUTAGE_MS = 8000;
/** A node reads the clocks of its peers at least this often. */
const CLOCK_POLL_MS = 11_000;
/** A TTL has a margin of 100 ms, and a message or a sync takes about 2 ms. */
const SLACK_MS = 150;
/** The uncertainty of a clock that was read over the network. */
const ROUND_TRIP_MS = 10;

class TimeRun {
  readonly cluster: ScriptedCluster;
  readonly random: Prng;

  constructor(cluster: ScriptedCluster, seed: number) {
    this.cluster = cluster;
    this.random = derivePrng(seed, 'time');
  }

  static async start(size: number, seed: number): Promise<TimeRun> {
    const { cluster } = await startCluster(size, seed, { threadedPart: 0.3 });
    return new TimeRun(cluster, seed);
  }

  setClock(ids: readonly NodeId[], errorMs: Millis): void {
    for (const id of ids) this.cluster.node(id).host.wallErrorMs = errorMs;
  }

  /** Asks random nodes until one answers, so it gets one of the first replies after a restart. */
  async send(request: object): Promise<AnyReply> {
    const { cluster, random } = this;
    for (const end = cluster.now + 20_000; cluster.now < end; await cluster.run(5)) {
      const fields = request as KvRequest;
      const answer = await cluster.request(random.pick(cluster.running), fields, 8000);
      if (answer.kind === 'ok') return answer.reply;
    }
    return expect(false, `a node answers ${JSON.stringify(request).slice(0, 80)}`);
  }

  queue(verb: string, args: object = {}): Promise<AnyReply> {
    return this.send({ op: `queue.${verb}`, queue: 'q', ...args });
  }

  /** Reads the database of the first node without a request. */
  inspectQueue() {
    return (this.cluster.node(1).stateMachine as KvStateMachine).queues.list('q', 1)[0];
  }

  async stopAll(ms: Millis, restarted = this.cluster.ids): Promise<void> {
    this.cluster.crash(...this.cluster.running);
    await this.cluster.run(ms);
    this.cluster.start(...restarted);
  }

  async lead(id: NodeId): Promise<void> {
    const { cluster } = this;
    while ((await cluster.leader()) !== id) {
      cluster.sim.clients.sendAndForget(await cluster.leader(), 'transfer', { to: id });
      await cluster.run(100);
    }
  }

  /** Writes a key, and returns a function that checks how much of its TTL is left. */
  async put(key: string, ttl: Millis): Promise<(isExact?: boolean) => Promise<void>> {
    const sentAt = this.cluster.now;
    await this.send({ op: 'put', key, value: 1, ttl });
    const writtenAt = this.cluster.now;
    return async (isExact = true) => {
      const askedAt = this.cluster.now;
      const { remaining = 0 } = await this.send({ op: 'get', key, withTtl: true });
      const least = sentAt + ttl - this.cluster.now - SLACK_MS;
      const most = isExact ? Math.max(0, writtenAt + ttl - askedAt + SLACK_MS) : ttl;
      expect(
        remaining >= least && remaining <= most,
        `${key} has ${Math.round(least)} to ${Math.round(most)} ms left, not ${remaining}`,
      );
    };
  }
}

async function countOutage(seed: number): Promise<void> {
  for (const errorMs of [0, DAY_MS, -DAY_MS]) {
    const run = await TimeRun.start(3, seed);
    run.setClock([run.random.pick(run.cluster.ids)], errorMs);
    const checkLong = await run.put('long', HOUR_MS);
    await run.put('token', 3000);
    const { lease } = await run.send({ op: 'lease.grant', ttl: 4000 });
    await run.queue('publish', { values: ['waiting'] });
    await run.queue('publish', { values: ['due'], delay: OUTAGE_MS - 1000 });
    await run.queue('publish', { values: ['later'], delay: 2 * OUTAGE_MS });
    await run.stopAll(OUTAGE_MS);
    expectEqual((await run.send({ op: 'get', key: 'token' })).found, false, 'the token');
    const { ready, delayed, age } = await run.queue('info');
    expectEqual([ready, delayed], [2, 1], 'the list of ready and delayed jobs');
    expect(age >= OUTAGE_MS && age < OUTAGE_MS + 3000, `an age of ${age} ms counts the outage`);
    await checkLong();
    const { remaining } = await run.send({ op: 'lease.get', lease });
    expect(remaining > 1000 && remaining <= 4000, `a lease keeps its time, not ${remaining} ms`);
    await run.cluster.run(4000 + SLACK_MS);
    expectEqual((await run.send({ op: 'lease.list' })).leases, [], 'the list of leases');
    run.cluster.checkHistory();
  }
}

/** The first request is a write in one round, and a read in the other. The model has no limit on an entry. */
async function expireManyKeys(seed: number): Promise<void> {
  const run = await TimeRun.start(3, seed);
  for (const isWrite of [false, true]) {
    for (let batch = 0; batch < 35; batch += 1) {
      const keys = Array.from({ length: 100 }, (_, i) => `many/${batch}/${i}`);
      await run.send(
        txn(
          [],
          keys.map((key) => ({ op: 'put', key, value: 1, ttl: 3000 })),
        ),
      );
    }
    await run.send({ op: 'put', key: 'many/last', value: 7, ttl: 3500 });
    await run.stopAll(OUTAGE_MS);
    const request = isWrite ? { op: 'increment' } : { op: 'get' };
    const { value = 1 } = await run.send({ ...request, key: 'many/last' });
    expectEqual(value, 1, 'the value of a counter that expired in the outage');
  }
}

async function followWrongLeader(seed: number): Promise<void> {
  const run = await TimeRun.start(3, seed);
  const { cluster, random } = run;
  const wrong = random.pick(cluster.ids);
  const checks = [await run.put('first', HOUR_MS)];
  const at = Math.round(EPOCH_MS + cluster.now + HOUR_MS);
  await run.queue('publish', { values: ['scheduled'], at });
  for (const [i, errorMs] of [DAY_MS, -DAY_MS, 3000, 0, -3000, 2 * HOUR_MS, 0].entries()) {
    // The clock steps before its node leads, or while it does.
    if (random.happens(0.5)) await run.lead(wrong);
    run.setClock([wrong], errorMs);
    await run.lead(wrong);
    checks.push(await run.put(`key${i}`, HOUR_MS));
    if (random.happens(0.4)) await run.stopAll(1500);
    else if (random.happens(0.5)) await run.lead(cluster.after(wrong));
    for (const check of checks) await check();
  }
  const { job } = await run.queue('get', { job: 1 });
  expectEqual([job.state, job.readyAt], ['delayed', at], 'the job with a time');
  cluster.checkHistory();
}

/** Two clocks that disagree do not show how long the outage was. The third must not shorten the new TTLs. */
async function restartWithoutMajority(seed: number): Promise<void> {
  for (const errorMs of [DAY_MS, -DAY_MS, -OUTAGE_MS]) {
    const run = await TimeRun.start(3, seed);
    const checkOld = await run.put('old', HOUR_MS);
    run.setClock([1], errorMs);
    await run.stopAll(OUTAGE_MS, [1, 2]);
    const checkNew = await run.put('new', HOUR_MS);
    await run.queue('publish', { values: ['job'], delay: 5000 });
    run.cluster.start(3);
    await run.cluster.run(1000);
    await checkNew(false);
    await checkOld(errorMs > 0);
    expectEqual((await run.queue('info')).delayed, 1, 'the number of delayed jobs');
    run.cluster.checkHistory();
  }
}

/** The wait for a third clock ends as soon as it is known, and the outage then counts. */
async function startNodesInTurn(seed: number): Promise<void> {
  const run = await TimeRun.start(3, seed);
  await run.put('token', 3000);
  await run.queue('publish', { values: ['job'], delay: OUTAGE_MS });
  run.setClock([1], -DAY_MS);
  await run.stopAll(OUTAGE_MS, [1, 2]);
  await run.cluster.run(2000);
  run.cluster.start(3);
  await run.cluster.run(1000);
  expectEqual(run.inspectQueue()?.ready, 1, 'the number of ready jobs, before any request');
  expectEqual((await run.send({ op: 'get', key: 'token' })).found, false, 'the token');
}

async function stepAllClocks(seed: number): Promise<void> {
  for (const size of [1, 3]) {
    const run = await TimeRun.start(size, seed);
    const check = await run.put('key', HOUR_MS);
    // A host without a battery starts in the past, until NTP corrects it.
    for (const errorMs of [-3000, -DAY_MS, -3000, 0]) {
      run.setClock(run.cluster.ids, errorMs);
      await check();
    }
    // Only the wall clocks count the time for which the hosts have slept.
    const { lease } = await run.send({ op: 'lease.grant', ttl: 4000 });
    run.setClock(run.cluster.ids, 2 * HOUR_MS);
    expectEqual((await run.send({ op: 'get', key: 'key' })).found, false, 'the key after a sleep');
    await run.send({ op: 'lease.keep', lease });
    run.cluster.checkHistory();
    await publishWhileSetBack(seed, size);
  }
}

/** A publisher with the right time names one that the cluster takes for tomorrow. */
async function publishWhileSetBack(seed: number, size: number): Promise<void> {
  const run = await TimeRun.start(size, seed);
  await run.queue('configure', { maxAttempts: 2 });
  run.setClock(run.cluster.ids, -DAY_MS);
  await run.cluster.run(CLOCK_POLL_MS);
  const dueAt = Math.ceil(run.cluster.now) + 2 * CLOCK_POLL_MS;
  await run.queue('publish', { values: [1], at: EPOCH_MS + dueAt });
  run.setClock(run.cluster.ids, 0);
  await run.cluster.run(dueAt - SLACK_MS - run.cluster.now);
  expectEqual((await run.queue('info')).ready, 0, 'the ready jobs before their time');
  await run.cluster.run(2 * SLACK_MS);
  expectEqual((await run.queue('info')).ready, 1, 'the ready jobs after the clocks have returned');
  run.cluster.checkHistory();
}

/** The period in which a job is known to have become due. It is a single time for an `at` in the future. */
type Published = { readonly id: number; readonly from: Millis; readonly to: Millis };

async function publishAtRandom(run: TimeRun, times: readonly Millis[]): Promise<Published> {
  const { cluster, random } = run;
  const [sentAt, delay] = [cluster.now, random.pick([0, 0, 30, 100, 700])];
  const at = random.happens(0.4) ? random.pick(times) : null;
  const time = at === null ? (delay > 0 ? { delay } : {}) : { at: EPOCH_MS + at };
  const { ids } = await run.queue('publish', { values: [1], group: 'g', ...time });
  if (at !== null && at > cluster.now + ROUND_TRIP_MS) return { id: ids[0], from: at, to: at };
  const waitMs = at === null ? delay : 0;
  return {
    id: ids[0],
    from: sentAt + waitMs - ROUND_TRIP_MS,
    to: cluster.now + waitMs + ROUND_TRIP_MS,
  };
}

async function keepOrder(seed: number): Promise<void> {
  const run = await TimeRun.start(3, seed);
  const { cluster, random } = run;
  run.setClock([random.pick(cluster.ids)], random.pick([400, -400, DAY_MS, -DAY_MS]));
  const start = Math.round(cluster.now);
  const times = [1000, 3000, 3001, 6000, 9000, 9001].map((ms) => start + ms);
  const jobs = new Map<number, Published>();
  for (let i = 1; i <= 120; i += 1) {
    const job = await publishAtRandom(run, times);
    jobs.set(job.id, job);
    await cluster.run(random.pick([0, 20, 60]));
    if (i % 40 === 0) await run.stopAll(random.pick([0, 1200]));
    else if (i % 10 === 0) await run.lead(random.pick(cluster.ids));
  }
  await cluster.run(Math.max(1000, start + 10_000 - cluster.now));
  const { lease } = await run.send({ op: 'lease.grant', ttl: HOUR_MS });
  const ran: Published[] = [];
  while (ran.length < jobs.size) {
    const { claim, jobs: taken } = await run.queue('take', { lease });
    await run.queue('ack', { claim, ids: [taken[0].id] });
    const job = jobs.get(taken[0].id) as Published;
    const later = ran.find(({ from, id }) => from > job.to || (from === job.to && id > job.id));
    expect(!later, `${JSON.stringify(job)} runs before ${JSON.stringify(later)}`);
    ran.push(job);
  }
  cluster.checkHistory();
}

/** A stalled disk keeps the leader from logging the end of a delay on time. */
async function publishBeforeLateEntry(seed: number): Promise<void> {
  const run = await TimeRun.start(1, seed);
  const publish = { op: 'queue.publish', queue: 'q', group: 'g' };
  await run.queue('configure');
  run.cluster.stallDisks([1], 80);
  run.cluster.send(1, { ...publish, values: ['first'], delay: 20 } as KvRequest);
  await run.cluster.run(50);
  await run.send({ ...publish, values: ['second'] });
  await run.cluster.run(SLACK_MS);
  const { jobs } = await run.queue('jobs', { group: 'g' });
  expectEqual([jobs[0].value, jobs[0].held], ['first', undefined], 'the job with the turn');
}

async function endDelayOnTime(seed: number): Promise<void> {
  const run = await TimeRun.start(1, seed);
  const { cluster } = run;
  for (const [idleMs, delay] of [
    [0, 100],
    [60, 100],
    [3000, 100],
    [60, 30],
    [60, 2500],
  ] as const) {
    await run.queue('publish', { values: ['plain'] });
    await cluster.run(idleMs);
    const sentAt = cluster.now;
    await run.queue('publish', { values: ['delayed'], delay });
    while (run.inspectQueue()?.delayed === 1) await cluster.run(1);
    const lateMs = cluster.now - sentAt - delay;
    expect(
      lateMs >= 0 && lateMs <= 20,
      `a delay of ${delay} ms ends on time, not ${lateMs} ms late`,
    );
  }
  await run.queue('purge');
  await cluster.run(1000);
  const { length } = cluster.sim.committed;
  await cluster.run(30_000);
  expectEqual(cluster.sim.committed.length - length, 0, 'the number of entries of an idle node');
}

export const TIME_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'an outage counts toward TTLs, delays and ages, but not toward leases': countOutage,
  'no request sees one of thousands of keys that expired in an outage': expireManyKeys,
  'one wrong clock changes no deadline, even if its node leads': followWrongLeader,
  'nothing is early if two nodes whose clocks disagree start alone': restartWithoutMajority,
  'an outage counts if the node that decides about the time starts late': startNodesInTurn,
  'a sleep of all hosts counts, but the return from a wrong time does not': stepAllClocks,
  'a group keeps the order of due times through failovers and outages': keepOrder,
  'a new job does not overtake one whose clock entry is late': publishBeforeLateEntry,
  'a delay ends within 20 ms, and an idle node then writes nothing': endDelayOnTime,
};
