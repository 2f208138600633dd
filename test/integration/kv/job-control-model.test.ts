import test from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import { JOB_STATES } from '../../../lib/protocol/client/queue-operations.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { EPOCH_MS } from '../../../lib/sim/env/epoch.ts';
import { DatabaseModel } from '../../../lib/sim/history/database-model.ts';
import { matchesQueueRead, QUEUE_READS, toRecord } from '../../../lib/sim/history/queue-reads.ts';
import { listInState } from '../../../lib/sim/history/queue-state.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { QueueRequests } from '../../../lib/sim/workloads/queue-requests.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { type AnyReply, QueueDriver } from '../../unit/kv/queues-fixture.ts';
import { advanceTime, enableVersion, LIMITS } from '../../unit/kv/state-machine-fixture.ts';

const STEPS = runLength(500, 6000);
const TTL_MS = 600;

function readAllPages(driver: QueueDriver, queue: string, state: string): AnyReply[] {
  const jobs: AnyReply[] = [];
  for (let after: unknown; after !== null; ) {
    const page = driver.run('jobs', { queue, state, after, limit: 2 });
    jobs.push(...page.jobs);
    after = page.next;
  }
  return jobs;
}

test('queues on disk follow the model of the simulator in version 6, and leave no row behind', async (t) => {
  const directory = temporaryDirectory(t);
  const open = async () =>
    (await openDatabase({ directory, lastLogIndex: 1e9, limits: LIMITS })).machine;
  const driver = new QueueDriver(enableVersion(await open(), 6));
  t.teardown(() => driver.machine.close());
  const [model, random] = [new DatabaseModel(), new Prng(6)];
  const requests = new QueueRequests({ clients: { ttlMs: TTL_MS }, troubleMs: STEPS * 10 });
  model.enable(6);
  for (let step = 0; step < STEPS; step += 1) {
    const { machine } = driver;
    if (step % 10 === 0) {
      const [ms, wallMs] = [
        random.integer(0, 200),
        EPOCH_MS + model.now + random.pick([0, 0, 0, 1500, -5000]),
      ];
      machine.apply([makeEntry(machine.applied + 1, 1, 'clock', encodeClock(ms, wallMs))]);
      model.pass(ms, wallMs);
    }
    const request: AnyReply = requests.draw(random, step);
    const reply = driver.send(request);
    const label = `step ${step}: ${JSON.stringify([request, reply])}`;
    if (QUEUE_READS.includes(request.op))
      t.true(matchesQueueRead(model.queues, request, reply, model.now), label);
    else t.like(reply, model.apply(request, machine.applied), label);
    const jobs = reply.claim ? machine.queues.readClaim(request.queue, reply.claim) : [];
    requests.learn(
      request,
      reply.ok ? { kind: 'ok', reply: { jobs, ...reply } } : { kind: 'rejected', code: reply.code },
    );
    for (const [name, queue] of step % 25 === 0 ? model.queues.byName : []) {
      for (const state of JOB_STATES) {
        const expected = listInState(queue, state, model.now).map((job) =>
          toRecord(job, model.now),
        );
        t.deepEqual(readAllPages(driver, name, state), expected, label);
      }
    }
    if (step % 200 !== 199) continue;
    await machine.close();
    driver.machine = await open();
  }
  for (const queue of model.queues.byName.keys()) driver.run('delete', { queue });
  for (let i = 0; i < 3; i += 1) advanceTime(driver.machine, 2 * TTL_MS);
  // Only the row of the counters remains.
  t.deepEqual([driver.countRows('jobs'), driver.countRows('queues')], [0, 1]);
});
