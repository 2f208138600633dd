import { closeSync, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { outcomeOf, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { fileContext } from '../../support/file-context.ts';
import { eventually } from '../../support/wait.ts';
import { ProxyNetwork } from '../conditions/proxy-network.ts';
import { type ProcessCluster, processCluster, retryUntilDone } from '../support/cluster.ts';
import { jobValues, Ledger } from './ledger.ts';

const TIMEOUT_MS = 60_000;

/** One cluster for all tests. Its low limit on pending requests lets a test cause `BUSY`. */
const settings = { raft: { election: [800, 1600] }, client: { pendingRequests: 16 } };
const started = processCluster(fileContext(), { nodes: 3, settings });

async function setUp(t: ExecutionContext, queue: string) {
  const cluster = (await started).ensureRunning();
  const endpoints = cluster.addresses.map(({ client }) => client);
  const connect = () => {
    const client = cluster.connect({ endpoints, timeoutMs: TIMEOUT_MS });
    t.teardown(() => client.close());
    return client;
  };
  t.teardown(() => t.passed || t.log(cluster.allLogs()));
  const client = connect();
  await untilAllCaughtUp(cluster, client);
  return { cluster, connect, client, ledger: new Ledger(client, queue) };
}

async function untilAllCaughtUp(cluster: ProcessCluster, client: Client): Promise<void> {
  const { rev } = await client.put('mark', 0);
  for (const id of cluster.ids) await (await cluster.caughtUp(id, rev)).close();
}

/** Kills the leader, starts it again once it has a successor, and returns that. */
async function replaceLeader(cluster: ProcessCluster): Promise<number> {
  const { leader, term } = await cluster.leader();
  await cluster.kill(leader);
  const next = await cluster.leader(term);
  cluster.boot(leader);
  return next.leader;
}

async function killAndRestartAll(cluster: ProcessCluster): Promise<void> {
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  cluster.ensureRunning();
}

test.serial('waiting workers continue after a failover, a pause and a restart', async (t) => {
  const { cluster, connect, client, ledger } = await setUp(t, 'waiting');
  const workers = [connect(), connect()].map((own) =>
    own.queue<string>(ledger.queue.name).work(ledger.finish),
  );
  const publishAndDrain = async (step: string) => {
    await ledger.publishAll(jobValues(step, 4));
    await ledger.untilDrained();
  };
  await publishAndDrain('start');
  await replaceLeader(cluster);
  await publishAndDrain('failover');
  // The takes wait on one of these nodes.
  for (const id of cluster.ids) {
    await untilAllCaughtUp(cluster, client);
    await cluster.signal(id, 'SIGSTOP');
    await publishAndDrain(`pause/${id}`);
    await cluster.signal(id, 'SIGCONT');
  }
  await killAndRestartAll(cluster);
  await publishAndDrain('restart');
  t.false(workers.some(({ signal }) => signal.aborted));
  await Promise.all(workers.map((worker) => worker.close()));
  await ledger.verify(t);
});

test.serial('a take and an ack survive a leader that dies before it replies', async (t) => {
  const { cluster, client, ledger } = await setUp(t, 'replies');
  const proxy = new ProxyNetwork();
  t.teardown(() => proxy.close());
  const endpoint = `tcp://127.0.0.1:${await freePorts(1)}`;
  await proxy.forward(endpoint, cluster.address((await cluster.leader()).leader).client);
  const own = cluster.connect({ endpoints: [endpoint], follow: false, timeoutMs: TIMEOUT_MS });
  let restoreReplies: () => Promise<void>;
  const dropReplies = async () => {
    restoreReplies = await proxy.impair({ host: 1, only: 'sent', outage: 'cut' });
  };
  const failOver = async () => {
    await proxy.forward(endpoint, cluster.address(await replaceLeader(cluster)).client);
    await restoreReplies();
  };
  const { lease } = await client.grantLease(600_000);
  const jobs = own.queue<string>(ledger.queue.name).jobs({ ttlMs: 600_000 });
  await eventually(async () => (await own.listLeases()).some((other) => other.lease > lease));
  await client.queue('raw').publish('job');
  const takeRaw = () => client.request('queue.take', { queue: 'raw', lease, serial: 1 });
  const taken = await takeRaw();

  await dropReplies();
  await ledger.publishAll(['first', 'second']);
  await untilCounts(ledger.queue, { running: 1 });
  await failOver();
  const { value: job } = await jobs.next();
  if (!job) return t.fail();
  t.like(job, { value: 'first', attempt: 1 });
  t.like(await ledger.queue.info(), { ready: 1, running: 1 });
  t.like(await takeRaw(), { claim: taken['claim'], jobs: taken['jobs'] });

  await dropReplies();
  const then = [{ op: 'increment', key: 'count' }] as const;
  const acknowledged = job.ack({ then });
  ledger.finish(job);
  await untilCounts(ledger.queue, { acknowledged: 1 });
  await failOver();
  await acknowledged;
  jobs.close();
  t.is((await client.get('count')).value, 1);
  t.like(await ledger.verify(t), [{ value: 'second', attempt: 1 }]);
});

/** Flips a bit in each copy of `text` in the file, and returns whether there was one. */
function flipBits(path: string, text: string): boolean {
  const bytes = readFileSync(path);
  const file = openSync(path, 'r+');
  for (let at = bytes.indexOf(text); at !== -1; at = bytes.indexOf(text, at + 1)) {
    writeSync(file, Buffer.from([bytes.readUInt8(at) ^ 1]), 0, 1, at);
  }
  closeSync(file);
  return bytes.includes(text);
}

test.serial('jobs survive a crash of all nodes, and a flipped bit on the leader', async (t) => {
  const { cluster, client, ledger } = await setUp(t, 'damage');
  await ledger.publishAll(jobValues('payload', 300, 100));
  await killAndRestartAll(cluster);
  await untilCounts(ledger.queue, { ready: 300 });
  await untilAllCaughtUp(cluster, client);
  await retryUntilDone(() => client.transfer(1));
  await retryUntilDone(() => cluster.singleNodeClient(1).request('snapshot', {}));
  await eventually(() => flipBits(join(cluster.dataOf(1), 'db', 'data.mdb'), 'payload/150.'));

  const worker = ledger.queue.work(ledger.finish, { concurrency: 10 });
  t.is(await cluster.waitForExit(1), 1);
  t.regex(cluster.log(1), /corrupt/);
  await ledger.untilDrained();
  await worker.close();
  cluster.boot(1);
  const repaired = await cluster.caughtUp(1, (await client.put('last', 1)).rev);
  t.like(await repaired.queue(ledger.queue.name).info({ read: 'stale' }), {
    acknowledged: 300,
    bytes: 0,
  });
  await ledger.verify(t);
});

test.serial(
  'publishes that are not awaited keep their order through failovers and BUSY',
  async (t) => {
    const { cluster, connect, client, ledger } = await setUp(t, 'order');
    const rival = connect();
    const [values, calls]: [string[], Promise<unknown>[]] = [[], []];
    const publishFor = async (fault: Promise<unknown>) => {
      const ended = fault.then(() => true);
      while (!(await Promise.race([ended, sleep(5, false)])) && values.length < 5000) {
        values.push(`${values.length}`);
        calls.push(outcomeOf(ledger.publish(`${values.at(-1)}`)));
      }
      await ended;
    };
    const overload = () => Promise.all(jobValues('key', 300).map((key) => rival.put(key, 1)));
    for (let round = 0; round < 2; round += 1) {
      await untilAllCaughtUp(cluster, client);
      await publishFor(overload());
      const { leader } = await cluster.leader();
      const metrics = await (await fetch(`${cluster.address(leader).http}/metrics`)).text();
      t.regex(metrics, /^raftmq_requests_refused_total\{.*code="BUSY".*\} [1-9]/m);
      await publishFor(replaceLeader(cluster));
    }
    t.deepEqual([...new Set(await Promise.all(calls))], ['ok']);
    t.deepEqual(
      (await ledger.verify(t)).map(({ value }) => value),
      values,
    );
  },
);

test.serial('a wait for a result outlasts a killed leader and a crash of all nodes', async (t) => {
  const { cluster, client } = await setUp(t, 'results');
  const queue = client.queue<number>('results');
  await queue.configure({ keepCompleted: {} });
  const { id } = await queue.publish(7);
  const result = queue.result(id);
  await queue.info();
  await replaceLeader(cluster);
  await killAndRestartAll(cluster);
  await using _ = queue.work(({ value }) => value ** 2, { onError() {} });
  t.is(await result, 49);
});
