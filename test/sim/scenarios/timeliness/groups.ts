/** Cases in which a worker waits for the next job of a group, or for the notice of a dead letter. */
import type { Queue } from '../../../../lib/client/client.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { type Case, HOUR_MS } from './cluster.ts';
import {
  awaitJob,
  awaitPeriods,
  endedAfter,
  endedBy,
  endedByDeath,
  forEachRunEnd,
  type Held,
  holdJob,
  type Obstacle,
  runUntilAborted,
  type Setup,
} from './queues.ts';

/** The leader looks for waiting notices that fit at most this often. */
const NOTICE_CHECK_MS = 50;
/** More jobs than one entry removes. */
const BACKLOG_JOBS = 1100;
const GROUP = { group: 'group' } as const;
const ONE_ATTEMPT = { maxAttempts: 1 } as const;
const LIMITED = { maxRunningPerGroup: 1 } as const;

type Settings = Parameters<Queue['configure']>[0];

/** Returns a function that starts a job, and publishes another one behind it in its group. */
function blockGroup(settings: Settings = {}): (setup: Setup, ttlMs?: Millis) => Promise<Held> {
  return async (setup, ttlMs) => {
    await setup.queue.configure({ backoffMs: HOUR_MS, ...settings });
    const held = await holdJob(setup, GROUP, ttlMs);
    await setup.queue.publish(1, GROUP);
    return held;
  };
}

/** Leaves the turn with a job that waits for its retry. */
async function delayTurn(setup: Setup): Promise<Held> {
  const held = await blockGroup()(setup);
  await held.job.retry();
  return held;
}

async function repeatInGroup(setup: Setup): Promise<Held> {
  const options = { ...GROUP, key: 'key', repeat: { everyMs: HOUR_MS } };
  await setup.queue.promote((await setup.queue.publish(0, options)).id);
  return await holdJob(setup, GROUP);
}

/** Gives the turn of `GROUP` to the job that a purge removes last. */
async function buildBacklog({ client, queue }: Setup): Promise<void> {
  await queue.pause();
  const values = Array.from({ length: BACKLOG_JOBS / 2 }, (_, i) => i);
  for (const prefix of ['a', 'b']) {
    const groups = values.map((i) => `${prefix}${i}`);
    await client.request('queue.publish', { queue: queue.name, values, groups });
  }
  await queue.publish(0, GROUP);
}

/** The ways in which a turn ends. */
const TURN_OBSTACLES: Readonly<Record<string, Obstacle>> = {
  ...forEachRunEnd('a turn that ends with', blockGroup()),
  'a turn that ends with a record': endedBy(blockGroup({ keepCompleted: {} }), (_, { job }) =>
    job.ack(),
  ),
  'the last attempt of a turn': endedBy(blockGroup(ONE_ATTEMPT), (_, { job }) => job.retry()),
  'the death of a worker with a turn': endedByDeath(blockGroup(ONE_ATTEMPT)),
  'the shutdown of a worker with a turn': endedBy(
    async (setup) => {
      const holder = await runUntilAborted(setup, { ...GROUP, ...ONE_ATTEMPT });
      await setup.queue.publish(1, GROUP);
      return holder;
    },
    (_, holder) => holder.close({ waitMs: 0 }),
  ),
  'a retry in a limited group': endedBy(blockGroup(LIMITED), (_, { job }) => job.retry()),
  'a snooze in a limited group': endedBy(blockGroup(LIMITED), (_, { job }) => job.snooze(HOUR_MS)),
  'the removal of a delayed job with a turn': endedBy(delayTurn, ({ queue }, { job }) =>
    queue.remove(job.id),
  ),
  'the purge of a delayed job with a turn': endedBy(delayTurn, ({ queue }) =>
    queue.purge({ state: 'delayed' }),
  ),
  'the run of a repeating job with a turn': endedBy(repeatInGroup, (_, { job }) => job.ack()),
  'a large purge of groups': endedBy(buildBacklog, async ({ queue }) => {
    await queue.purge();
    await Promise.all([queue.publish(1, GROUP), queue.resume()]);
  }),
};

async function useUpGroupRate(setup: Setup): Promise<void> {
  await setup.queue.configure({ rateLimitPerGroup: { count: 1, periodMs: HOUR_MS } });
  await (await holdJob(setup, GROUP)).job.ack();
  await setup.queue.publish(1, GROUP);
}

async function limitGroupRate(queue: Queue, periodMs: Millis): Promise<void> {
  await queue.configure({ rateLimitPerGroup: { count: 1, periodMs } });
  await Promise.all([1, 2, 3].map((value) => queue.publish(value, GROUP)));
}

/** The ways in which the pause or the rate limit of a group ends. */
const GATE_OBSTACLES: Readonly<Record<string, Obstacle>> = {
  'the resume of a group': endedBy(
    ({ queue }) => queue.pause(GROUP).then(() => queue.publish(1, GROUP)),
    ({ queue }) => queue.resume(GROUP),
  ),
  'the pause of a group for a time': endedAfter(
    async () => {},
    ({ queue, ms }) => queue.pause({ ...GROUP, forMs: ms }).then(() => queue.publish(1, GROUP)),
  ),
  'a higher rate limit per group': endedBy(useUpGroupRate, ({ queue }) =>
    queue.configure({ rateLimitPerGroup: { count: 2, periodMs: HOUR_MS } }),
  ),
  'the removal of a rate limit per group': endedBy(useUpGroupRate, ({ queue }) =>
    queue.configure({ rateLimitPerGroup: null }),
  ),
};

/** Starts a job in another queue, whose notice will go to the queue of the case. */
async function holdSourceJob(setup: Setup, ttlMs?: Millis): Promise<Held> {
  const source = setup.client.queue(`${setup.queue.name}-source`);
  await source.configure({ ...ONE_ATTEMPT, deadLetterQueue: setup.queue.name });
  return await holdJob({ ...setup, queue: source }, {}, ttlMs);
}

/** Returns an obstacle in which a running job fills the queue, so that a notice waits until `makeRoom`. */
function endedByRoom(makeRoom: (setup: Setup, held: Held) => unknown): Obstacle {
  return async (setup) => {
    const { cluster, queue } = setup;
    await queue.configure({ maxBytes: 200 });
    await queue.publish('x'.repeat(180));
    const held = await holdJob(setup, { delayMs: HOUR_MS });
    await (await holdSourceJob(setup)).job.fail('it failed');
    return async () => {
      const due = await cluster.dueAfter(() => makeRoom(setup, held));
      return { ...due, untilMs: due.untilMs + NOTICE_CHECK_MS };
    };
  };
}

const NOTICE_OBSTACLES: Readonly<Record<string, Obstacle>> = {
  'the notice of a failure': endedBy(holdSourceJob, (_, { job }) => job.fail('it failed')),
  'the notice of a crash': endedByDeath(holdSourceJob),
  'an acknowledgement that makes room for a notice': endedByRoom((_, { job }) => job.ack()),
  'a removal that makes room for a notice': endedByRoom(({ queue }, { job }) =>
    queue.remove(job.id).then(() => job.retry()),
  ),
  'a deletion that makes room for a notice': endedByRoom(({ queue }) => queue.delete()),
  'a higher maxBytes for a notice': endedByRoom(({ queue }) => queue.configure({ maxBytes: 1000 })),
};

const OBSTACLES = { ...TURN_OBSTACLES, ...NOTICE_OBSTACLES, ...GATE_OBSTACLES };

export const GROUP_CASES: Readonly<Record<string, Case>> = {
  ...Object.fromEntries(
    Object.entries(OBSTACLES).map(([title, it]) => [`a take after ${title}`, awaitJob(it)]),
  ),
  'a take in each period of a group': awaitPeriods(limitGroupRate),
};
