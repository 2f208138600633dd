/** Scenarios for the rule that no call can block the other calls of its client forever. */
import type { Client, Job, Lock } from '../../../../lib/client/client.ts';
import { REPLIES_BYTES_MAX } from '../../../../lib/kv/sessions/reply-cache.ts';
import { SESSION_WINDOW } from '../../../../lib/protocol/client/request.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { type Application, getOutcome, resetLinks, startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

const PLAN = { disk: { segmentBytes: 1 << 20 }, clients: { isWatched: true } };
const DOCUMENT_BYTES = 60_000;
const LOCK_OPTIONS = { ttlMs: 2000 };

/** The first attempt of a resent write may or may not have arrived. */
const LOSSES = ['reply', 'request'] as const;

type Fixture = Application & {
  readonly cluster: ScriptedCluster;
  readonly loss: (typeof LOSSES)[number];
};

/** Runs `script` for each loss, and then checks that the client can fill its session's window again. */
function defineEviction(script: (fixture: Fixture) => Promise<void>): Scenario {
  return async (seed) => {
    for (const loss of LOSSES) {
      const { cluster } = await startCluster(1, seed, PLAN);
      const { client, process } = startApplication(cluster);
      await cluster.complete(client.put('document', 'x'.repeat(DOCUMENT_BYTES)));
      await script({ cluster, client, process, loss });
      const puts = Array.from({ length: SESSION_WINDOW + 1 }, (_, i) =>
        getOutcome(client.put(`later/${i % 8}`, i)),
      );
      const outcomes = new Set(await cluster.complete(Promise.all(puts)));
      expectEqual([...outcomes], ['ok'], `the outcome of the writes after a lost ${loss}`);
    }
  };
}

/**
 * Starts a call, and loses its request `op` or the reply. Newer large replies then displace any older
 * large one from the session's cache, before the connection is reset.
 */
async function completeAfterEviction<T>(
  { cluster, client, process, loss }: Fixture,
  op: string,
  call: () => Promise<T>,
  onEvicted: () => Promise<void> = async () => {},
): Promise<T> {
  const resumes: (() => void)[] = [];
  process.dropsRequest = (request) => {
    if (request.op !== op || resumes.length > 0) return false;
    resumes.push(...[...process.links].map((link) => link.stall()));
    return loss === 'request';
  };
  const result = call();
  await cluster.waitFor(() => resumes.length > 0, `the client sends ${op}`);
  const { committed } = cluster.sim.checker.oracle;
  const length = Math.ceil(REPLIES_BYTES_MAX / DOCUMENT_BYTES) + 1;
  const then = [{ op: 'get', key: 'document' } as const];
  const reads = Array.from({ length }, () => getOutcome(client.txn({ then })));
  const countReads = (): number =>
    cluster.sim
      .committedAfter(committed)
      .filter(({ ask }) => (ask as KvRequest | null)?.then?.[0]?.op === 'get').length;
  await cluster.waitFor(() => countReads() >= length, 'the large replies are cached');
  await onEvicted();
  await cluster.run(20);
  resetLinks(process);
  for (const resume of resumes) resume();
  await cluster.complete(Promise.all(reads));
  return cluster.complete(result);
}

function defineJoin(join: (client: Client) => Promise<Lock | null>): Scenario {
  return defineEviction(async (fixture) => {
    const { cluster, client } = fixture;
    const lock = await completeAfterEviction(fixture, 'lock.join', () => join(client));
    const { client: other } = startApplication(cluster, 1);
    expect(lock !== null, 'the client gets the lock');
    expect((await cluster.complete(other.tryLock('l'))) === null, 'the lock has one holder');
    await cluster.complete((lock as Lock).release());
    // The key of the first attempt must not keep the lock from either client.
    for (const next of [other, client])
      await cluster.complete(next.lock('l').then((it) => it.release()));
  });
}

/** @param expected The state of the queue afterwards, and the counter that `settle` may increment. */
function defineSettlement(
  op: string,
  settle: (job: Job) => Promise<unknown>,
  expected: { acknowledged: number; dead: number; counter?: number },
): Scenario {
  return defineEviction(async (fixture) => {
    const { cluster, client } = fixture;
    const queue = client.queue('q');
    await cluster.complete(queue.publish(1));
    const job = (await cluster.complete(queue.jobs().next())).value as Job;
    await completeAfterEviction(fixture, op, () => settle(job));
    const { acknowledged, dead } = await cluster.complete(queue.info());
    const { value: counter } = await cluster.complete(client.get('counter'));
    expectEqual(
      { acknowledged, dead, counter },
      { counter: undefined, ...expected },
      `the state after a lost ${fixture.loss}`,
    );
  });
}

export const BLOCKED_CALL_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'lock() succeeds if its join is lost among large replies': defineJoin((client) =>
    client.lock('l', LOCK_OPTIONS),
  ),

  'tryLock() succeeds if its join is lost among large replies': defineJoin((client) =>
    client.tryLock('l', LOCK_OPTIONS),
  ),

  'a worker runs a job once if its take is lost among large replies': defineEviction(
    async (fixture) => {
      const { cluster, client } = fixture;
      const [queue, runs] = [client.queue('q'), [] as unknown[]];
      await cluster.complete(queue.publish(1));
      await completeAfterEviction(fixture, 'queue.take', async () =>
        queue.work(({ value }) => runs.push(value)),
      );
      await cluster.complete(queue.idle());
      expectEqual(runs, [1], 'the list of runs');
    },
  ),

  'an acknowledgement succeeds if it is lost among large replies': defineSettlement(
    'queue.ack',
    (job) => job.ack(),
    { acknowledged: 1, dead: 0 },
  ),

  'the steps of an acknowledgement take effect once if it is lost among large replies':
    defineSettlement(
      'txn',
      // biome-ignore lint/suspicious/noThenProperty: the library names this option `then`
      (job) => job.ack({ then: [{ op: 'increment', key: 'counter' }] }),
      { acknowledged: 1, dead: 0, counter: 1 },
    ),

  'the failure of a job is recorded if it is lost among large replies': defineSettlement(
    'queue.release',
    (job) => job.fail('it failed'),
    { acknowledged: 0, dead: 1 },
  ),

  'a write whose reply is evicted is not repeated, and fails no later write of its key':
    defineEviction(async (fixture) => {
      const { cluster, client, loss } = fixture;
      const then = [
        { op: 'increment', key: 'n' },
        { op: 'get', key: 'document' },
      ] as const;
      let later = Promise.resolve('not called');
      const first = await completeAfterEviction(
        fixture,
        'txn',
        // The error must come from the eviction, and not from the end of the timeout.
        () => getOutcome(client.txn({ then }, { timeoutMs: 600_000 })),
        async () => {
          later = getOutcome(client.increment('n'));
          // A node keeps evicted replies in memory, and would rebuild them by a replay after a crash.
          cluster.node(1).shutDown();
          await cluster.waitFor(() => !cluster.node(1).isUp, 'the node shuts down');
          await cluster.leader();
        },
      );
      const outcomes = [first, await cluster.complete(later)];
      const expected = [loss === 'reply' ? 'TIMEOUT unknown' : 'ok', 'ok'];
      expectEqual(outcomes, expected, `the list of outcomes after a lost ${loss}`);
      const { value } = await cluster.complete(client.get('n'));
      expectEqual(value, 2, `the counter after a lost ${loss}`);
    }),

  async 'the first write succeeds once after a process has slept beyond the TTL of its session'(
    seed,
  ) {
    const { cluster } = await startCluster(1, seed);
    const { client, process } = startApplication(cluster);
    await cluster.complete(client.increment('n'));
    // The call comes either before or after the timers that became due during the sleep.
    for (const [i, isBeforeTimers] of [true, false].entries()) {
      const sleepMs = 1.1 * process.sessionTtlMs;
      process.host.pause(sleepMs);
      const call = (): Promise<string> =>
        new Promise((resolve) =>
          process.host.run(() => resolve(getOutcome(client.increment('n')))),
        );
      const early = isBeforeTimers ? call() : null;
      await cluster.run(sleepMs - 1);
      const outcome = early ?? call();
      // A NAT has forgotten the connection, and answers its first bytes with a reset.
      process.dropsRequest = () => true;
      await cluster.run(100);
      process.dropsRequest = () => false;
      resetLinks(process);
      expectEqual(await cluster.complete(outcome), 'ok', 'the outcome of the first write');
      expectEqual((await cluster.complete(client.get('n'))).value, i + 2, 'the counter');
    }
    cluster.checkHistory();
  },

  async 'a write succeeds once if the cluster has ended its session before the client expects it'(
    seed,
  ) {
    const { cluster } = await startCluster(1, seed);
    const [{ client, process }, other] = [startApplication(cluster), startApplication(cluster, 1)];
    let session: unknown;
    process.dropsRequest = (request) => {
      session = request.session ?? session;
      return false;
    };
    for (let i = 0; i < 2; i += 1) await cluster.complete(client.increment('n'));
    await cluster.complete(other.client.request('session.close', { session }));
    const outcome = await cluster.complete(getOutcome(client.increment('n')));
    expectEqual(outcome, 'ok', 'the outcome of the write after the end of the session');
    expectEqual((await cluster.complete(client.get('n'))).value, 3, 'the counter');
  },
};
