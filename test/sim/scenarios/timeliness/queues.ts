/** Cases in which a waiting worker gets a job, a caller gets a result, and a queue removes old jobs. */
import type { Client, Job, Queue } from '../../../../lib/client/client.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { type Case, type Due, HOUR_MS, SHORT_TTL_MS, type TimedCluster } from './cluster.ts';

/** The limit on how much later than its time a deadline on the wall clock takes effect. */
const WALL_CLOCK_MS = 100;

export type Setup = {
  readonly cluster: TimedCluster;
  readonly client: Client;
  readonly queue: Queue;
  /** A random delay. */
  readonly ms: Millis;
};

/** A job, and the worker that holds it and takes no other. */
export type Held = { readonly job: Job; readonly holder: Client };

/** Causes the awaited event, and returns when it is due. */
type Cause = () => Promise<Due>;
/** Brings a queue into the state in which a client has to wait. */
export type Obstacle = (setup: Setup) => Promise<Cause>;

async function setUp(cluster: TimedCluster): Promise<Setup> {
  const client = await cluster.connect();
  return { cluster, client, queue: client.queue(cluster.name), ms: cluster.pickDuration() };
}

export async function holdJob(
  { cluster, queue }: Setup,
  options: Parameters<Queue['publish']>[1] = {},
  ttlMs = HOUR_MS,
): Promise<Held> {
  await queue.publish('held', options);
  const [holder, stop] = [await cluster.connect(), new AbortController()];
  const jobs = holder.queue(queue.name).jobs({ ttlMs, signal: stop.signal, onError() {} });
  const { value: job } = await jobs[Symbol.asyncIterator]().next();
  stop.abort();
  return { job: job as Job, holder };
}

/** Returns an obstacle that `remove` ends at once. It gets the result of `prepare`. */
export function endedBy<T>(
  prepare: (setup: Setup) => Promise<T>,
  remove: (setup: Setup, prepared: T) => unknown,
): Obstacle {
  return async (setup) => {
    const prepared = await prepare(setup);
    return () => setup.cluster.dueAfter(() => remove(setup, prepared));
  };
}

/** Returns an obstacle that ends `setup.ms` after the call of `start`. */
export function endedAfter<T>(
  prepare: (setup: Setup) => Promise<T>,
  start: (setup: Setup, prepared: T) => unknown,
): Obstacle {
  return async (setup) => {
    const prepared = await prepare(setup);
    return () => setup.cluster.dueAfter(() => start(setup, prepared), setup.ms);
  };
}

/** Returns an obstacle that ends with the lease of a worker that dies. */
export function endedByDeath(hold: (setup: Setup, ttlMs: Millis) => Promise<Held>): Obstacle {
  return async (setup) => {
    const { holder } = await hold(setup, SHORT_TTL_MS);
    return () => setup.cluster.dueAfterDeath(holder);
  };
}

const nothing = async (): Promise<void> => {};
const delayJob = ({ queue }: Setup) => queue.publish(1, { delayMs: HOUR_MS, key: 'key' });

/** Returns a client whose handler runs a job until its signal aborts. */
export async function runUntilAborted(
  { cluster, queue }: Setup,
  options: Parameters<Queue['publish']>[1] = {},
): Promise<Client> {
  const [holder] = await Promise.all([cluster.connect(), queue.publish(1, options)]);
  await new Promise<void>((onStarted) => {
    const handler = ({ signal }: Job) =>
      new Promise((_, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason));
        onStarted();
      });
    holder.queue(queue.name).work(handler, { ttlMs: HOUR_MS, onError() {} });
  });
  return holder;
}

async function fillSlots(setup: Setup, ttlMs?: Millis): Promise<Held> {
  await setup.queue.configure({ maxRunning: 1, backoffMs: HOUR_MS });
  const held = await holdJob(setup, {}, ttlMs);
  await setup.queue.publish(1);
  return held;
}

async function useUpRate(setup: Setup, periodMs = HOUR_MS): Promise<void> {
  await setup.queue.configure({ rateLimit: { count: 1, periodMs } });
  await (await holdJob(setup)).job.ack();
  await setup.queue.publish(1);
}

/** The ways in which a job stops running at once, without becoming ready. */
const RUN_ENDS: Readonly<Record<string, (setup: Setup, held: Held) => unknown>> = {
  'an acknowledgement': (_, { job }) => job.ack({ result: 1 }),
  'an acknowledgement with steps': (_, { job }) =>
    // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
    job.ack({ then: [{ op: 'put', key: 'done', value: 1 }] }),
  'a failure': (_, { job }) => job.fail('it failed'),
  'a removal': ({ queue }, { job }) => queue.remove(job.id).then(() => job.retry()),
  'a purge': ({ queue }, { job }) => queue.purge({ state: 'running' }).then(() => job.retry()),
};

export function forEachRunEnd(
  title: string,
  hold: (setup: Setup) => Promise<Held>,
): Record<string, Obstacle> {
  const entries = Object.entries(RUN_ENDS);
  return Object.fromEntries(entries.map(([name, end]) => [`${title} ${name}`, endedBy(hold, end)]));
}

/** The reasons for which a worker has no job, by what ends them. */
const TAKE_OBSTACLES: Readonly<Record<string, Obstacle>> = {
  'a publish': endedBy(nothing, ({ queue }) => queue.publish(1)),
  'a publish with a priority': endedBy(delayJob, ({ queue }) => queue.publish(1, { priority: 5 })),
  'a publish in a txn': endedBy(nothing, ({ client, queue }) =>
    client.request('txn', {
      if: [{ key: 'none', expect: { rev: 1 } }],
      else: [{ op: 'queue.publish', queue: queue.name, values: [1] }],
    }),
  ),
  'a publish to a deleted queue': endedBy(delayJob, async ({ queue }) => {
    await queue.delete();
    await queue.publish(1);
  }),
  'a delay': endedAfter(nothing, ({ queue, ms }) => queue.publish(1, { delayMs: ms })),
  'a delay before a longer one': endedAfter(delayJob, ({ queue, ms }) =>
    queue.publish(1, { delayMs: ms }),
  ),
  'a delay behind a removed one': endedAfter(nothing, async ({ queue, ms }) => {
    const [{ id }] = await Promise.all([
      queue.publish(1, { delayMs: ms >> 1 }),
      queue.publish(2, { delayMs: ms }),
    ]);
    await queue.remove(id);
  }),
  'a time': endedAfter(nothing, ({ cluster, queue, ms }) =>
    queue.publish(1, { at: Math.ceil(cluster.wallMs + ms) }),
  ),
  'a promotion': endedBy(delayJob, ({ queue }, { id }) => queue.promote(id)),
  'a replacement': endedBy(delayJob, ({ queue }) =>
    queue.publish(2, { key: 'key', replace: true }),
  ),
  'a replacement with a delay': endedAfter(delayJob, ({ queue, ms }) =>
    queue.publish(2, { key: 'key', replace: true, delayMs: ms }),
  ),
  'the run before a replacement': endedBy(
    async (setup) => {
      const held = await holdJob(setup, { key: 'key' });
      await setup.queue.publish(2, { key: 'key', replace: true });
      return held;
    },
    (_, { job }) => job.ack(),
  ),
  'a backoff': endedAfter(
    (setup) => setup.queue.configure({ backoffMs: setup.ms }).then(() => holdJob(setup)),
    (_, { job }) => job.retry(),
  ),
  'a retry': endedBy(holdJob, (_, { job }) => job.retry({ delayMs: 0 })),
  'a retry with a delay': endedAfter(holdJob, ({ ms }, { job }) => job.retry({ delayMs: ms })),
  'a snooze': endedAfter(holdJob, ({ ms }, { job }) => job.snooze(ms)),
  'a retry of a dead letter': endedBy(
    async (setup) => (await holdJob(setup)).job.fail('it failed'),
    ({ queue }) => queue.retryDead(),
  ),
  'the shutdown of a worker': endedBy(runUntilAborted, (_, holder) => holder.close({ waitMs: 0 })),
  'the death of a worker': endedByDeath((setup, ttlMs) => holdJob(setup, {}, ttlMs)),
  'a resume': endedBy(
    ({ queue }) => queue.pause().then(() => queue.publish(1)),
    ({ queue }) => queue.resume(),
  ),
  ...forEachRunEnd('a slot freed by', fillSlots),
  'a slot freed by a retry': endedBy(fillSlots, (_, { job }) => job.retry()),
  'a slot freed by a death': endedByDeath(fillSlots),
  'a higher maxRunning': endedBy(fillSlots, ({ queue }) => queue.configure({ maxRunning: 2 })),
  'the removal of maxRunning': endedBy(fillSlots, ({ queue }) =>
    queue.configure({ maxRunning: null }),
  ),
  'a higher rate limit': endedBy(useUpRate, ({ queue }) =>
    queue.configure({ rateLimit: { count: 2, periodMs: HOUR_MS } }),
  ),
  'the removal of a rate limit': endedBy(useUpRate, ({ queue }) =>
    queue.configure({ rateLimit: null }),
  ),
};

/** Starts a worker, and resolves to the time at which its handler has started `count` jobs. */
function timeOfStart(cluster: TimedCluster, client: Client, count = 1): Promise<Millis> {
  let started = 0;
  const options = { ttlMs: HOUR_MS, prefetch: cluster.random.pick([0, 0, 5]), onError() {} };
  return new Promise((resolve) => {
    client.queue(cluster.name).work(() => {
      if (++started === count) resolve(cluster.now);
    }, options);
  });
}

export function awaitJob(obstacle: Obstacle): Case {
  return async (cluster) => {
    const cause = await obstacle(await setUp(cluster));
    // The take of a worker that has left must not use up the wake-up.
    const departed = cluster.random.happens(0.3) && (await cluster.connect());
    if (departed) void timeOfStart(cluster, departed);
    const startedAt = timeOfStart(cluster, await cluster.connect());
    await cluster.settle();
    if (departed) await departed.close().then(() => cluster.settle());
    await cluster.expect('a waiting worker starts the job', startedAt, await cause());
  };
}

/**
 * Returns a case in which a worker must start one job in each period, once `start` has been called.
 * Each node has a worker, unless `node` is given.
 */
export function awaitPeriods(
  start: (queue: Queue, periodMs: Millis) => Promise<unknown>,
  { periodMs, node }: { readonly periodMs?: Millis; readonly node?: number } = {},
): Case {
  return async (cluster) => {
    const { queue, ms } = await setUp(cluster);
    const [period, starts] = [periodMs ?? ms, [] as ((atMs: Millis) => void)[]];
    const times = [0, 1, 2].map(() => new Promise<Millis>((resolve) => starts.push(resolve)));
    for (const client of node ? [await cluster.connect({ node })] : await cluster.connectToAll())
      client.queue(queue.name).work(() => starts.shift()?.(cluster.now), { ttlMs: HOUR_MS });
    await cluster.settle();
    let due = await cluster.dueAfter(() => start(queue, period), period);
    for (const [i, time] of times.entries()) {
      await cluster.expect(`run ${i + 1} starts`, time, { ...due, fromMs: 0 });
      due = await cluster.dueAfter(nothing, period);
    }
    await queue.delete();
  };
}

async function limitRate(queue: Queue, periodMs: Millis): Promise<void> {
  await queue.configure({ rateLimit: { count: 1, periodMs } });
  await Promise.all([1, 2, 3].map((value) => queue.publish(value)));
}

/** Publishes as many jobs as there are workers, each of which keeps its job. */
function awaitBatch(isDelayed: boolean): Case {
  return async (cluster) => {
    const { queue, ms } = await setUp(cluster);
    const workers = [...(await cluster.connectToAll()), ...(await cluster.connectToAll())];
    const streams = workers.map((it) =>
      it.queue(queue.name).jobs({ ttlMs: HOUR_MS, onError() {} }),
    );
    const startedAt = cluster.timeOf(
      Promise.all(streams.map((it) => it[Symbol.asyncIterator]().next())),
    );
    await cluster.settle();
    const delayMs = isDelayed ? ms : 0;
    const publish = () => Promise.all(workers.map((_, i) => queue.publish(i, { delayMs })));
    await cluster.expect(
      'every worker starts a job',
      startedAt,
      await cluster.dueAfter(publish, delayMs),
    );
  };
}

const awaitFreeHandler: Case = async (cluster) => {
  const { queue } = await setUp(cluster);
  const startedAt = timeOfStart(cluster, await cluster.connect(), 2);
  await cluster.settle();
  const due = await cluster.dueAfter(() => Promise.all([queue.publish(1), queue.publish(2)]));
  await cluster.expect('a worker starts its second job', startedAt, due);
};

export const TAKE_CASES: Readonly<Record<string, Case>> = {
  ...Object.fromEntries(
    Object.entries(TAKE_OBSTACLES).map(([title, it]) => [`a take after ${title}`, awaitJob(it)]),
  ),
  'takes after several publishes': awaitBatch(false),
  'takes after several delays': awaitBatch(true),
  'a take after the end of a handler': awaitFreeHandler,
  'takes in the periods of a rate limit': awaitPeriods(limitRate),
  // The takes of one node can make up for a late timer on another.
  ...Object.fromEntries(
    [1, 2, 3].map((node) => [
      `takes on n${node} in the periods of a rate limit`,
      awaitPeriods(limitRate, { node }),
    ]),
  ),
  'takes at an interval': awaitPeriods((queue, everyMs) =>
    queue.publish(1, { key: 'key', repeat: { everyMs } }),
  ),
  'takes at the ticks of a cron expression': awaitPeriods(
    (queue) => queue.publish(1, { key: 'key', repeat: { cron: '* * * * * *' } }),
    { periodMs: 1000 },
  ),
};

/** The ways in which the first job of a queue ends. */
const RESULT_OBSTACLES: Readonly<Record<string, Obstacle>> = {
  ...forEachRunEnd('a run that ends with', holdJob),
  'the last attempt': endedBy(
    (setup) => holdJob(setup, { maxAttempts: 1 }),
    (_, { job }) => job.retry(),
  ),
  'the death of the only attempt': endedByDeath((setup, ttlMs) =>
    holdJob(setup, { maxAttempts: 1 }, ttlMs),
  ),
  'the removal of a waiting job': endedBy(delayJob, ({ queue }, { id }) => queue.remove(id)),
  'a purge of delayed jobs': endedBy(delayJob, ({ queue }) => queue.purge({ state: 'delayed' })),
  'a purge of all jobs': endedBy(delayJob, ({ queue }) => queue.purge()),
  'the deletion of the queue': endedBy(holdJob, ({ queue }) => queue.delete()),
  'the end of keepCompleted': endedBy(delayJob, ({ queue }) =>
    queue.configure({ keepCompleted: null }),
  ),
};

function awaitResult(obstacle: Obstacle): Case {
  return async (cluster) => {
    const setup = await setUp(cluster);
    const { queue } = setup;
    await queue.configure({ keepCompleted: { count: 1 } });
    const cause = await obstacle(setup);
    const id = await findJobId(queue);
    const [callers, left] = [await cluster.connectToAll(), new AbortController()];
    const times = callers.map((client) => {
      const ask = (signal?: AbortSignal) =>
        client.queue(queue.name).result(id, { signal }).catch(String);
      // A caller that leaves must not end the wait of another one for the same job.
      if (cluster.random.happens(0.5)) void ask(left.signal);
      return cluster.timeOf(ask());
    });
    await cluster.settle();
    left.abort();
    await cluster.settle();
    const due = await cause();
    for (const [i, time] of times.entries())
      await cluster.expect(`the call on n${i + 1} returns`, time, due);
  };
}

async function findJobId(queue: Queue): Promise<number> {
  for (const state of ['running', 'delayed'] as const)
    for await (const { id } of queue.list({ state })) return id;
  throw new Error(`the queue ${queue.name} has no running or delayed job`);
}

/** Returns a case in which a job ends, and the queue must remove it at the age limit. */
function awaitRemoval(state: 'dead' | 'completed', isLimitedLater: boolean): Case {
  return async (cluster) => {
    const setup = await setUp(cluster);
    const { queue, ms } = setup;
    const limit = (ageMs: Millis) =>
      queue.configure({ [state === 'dead' ? 'keepDead' : 'keepCompleted']: { ageMs } });
    await limit(isLimitedLater ? HOUR_MS : ms);
    const { job } = await holdJob(setup);
    const ended = await cluster.dueAfter(
      () => (state === 'dead' ? job.fail('it failed') : job.ack()),
      ms,
    );
    if (isLimitedLater) await limit(ms);
    const due = { ...ended, untilMs: ended.untilMs + WALL_CLOCK_MS };
    const removedAt = cluster.timeOfState(
      due,
      ({ queues }) => !queues.list(queue.name, 1)[0]?.[state],
    );
    await cluster.expect(`the ${state} job is removed after ${ms} ms`, removedAt, due);
  };
}

const awaitOnceKeyRemoval: Case = async (cluster) => {
  const { client, queue, ms } = await setUp(cluster);
  const args = { queue: queue.name, values: [1], once: 'key', window: ms };
  const due = await cluster.dueAfter(() => client.request('queue.publish', args), ms);
  const removedAt = cluster.timeOfState(
    due,
    ({ context }) => context.database.queues.catalog.counters.onceBytes === 0,
  );
  await cluster.expect(`the key is removed after ${ms} ms`, removedAt, due);
};

/** Returns a case in which a job that has run for no time or a while is cancelled, and its signal must abort. */
function awaitAbort(cancel: (setup: Setup, held: Held) => unknown): Case {
  return async (cluster) => {
    const setup = await setUp(cluster);
    const held = await holdJob(setup);
    const aborted = new Promise((resolve) => held.job.signal.addEventListener('abort', resolve));
    const time = cluster.timeOf(aborted);
    await cluster.sleep(cluster.random.pick([0, setup.ms]));
    const { fromMs } = await cluster.dueAfter(() => cancel(setup, held));
    await cluster.expect('the signal aborts', time, { fromMs, untilMs: fromMs + 1000 });
  };
}

export const RESULT_CASES: Readonly<Record<string, Case>> = {
  ...Object.fromEntries(
    Object.entries(RESULT_OBSTACLES).map(([title, it]) => [
      `a result after ${title}`,
      awaitResult(it),
    ]),
  ),
  'a once key': awaitOnceKeyRemoval,
  keepDead: awaitRemoval('dead', false),
  'a shortened keepDead': awaitRemoval('dead', true),
  keepCompleted: awaitRemoval('completed', false),
  'a shortened keepCompleted': awaitRemoval('completed', true),
  'the signal of a removed job': awaitAbort(({ queue }, { job }) => queue.remove(job.id)),
  'the signal of a job of a deleted queue': awaitAbort(({ queue }) => queue.delete()),
};
