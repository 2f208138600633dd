import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { createConfig } from '../../../streams/index.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { collect, range, untilCounts } from './queue-fixture.ts';

const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);

test('jobs that release 0.4.0 stored in every state survive the upgrade', async (t) => {
  const data = temporaryDirectory(t);
  mkdirSync(join(data, '1'));
  execFileSync('tar', ['-xzf', 'test/fixtures/queues-5.tar.gz', '-C', join(data, '1')]);
  const nodes = [{ id: 1, peer, client, events }];
  const cluster = new InProcessCluster(createConfig({ cluster: 'kept', data, nodes }));
  t.teardown(() => cluster.close());
  await cluster.boot(1, { clusterVersion: 5 });
  const library = cluster.client({ follow: false });
  const [kept, later] = [library.queue('kept'), library.queue('later')];
  await t.throwsAsync(kept.publish('new', { priority: 1 }), { message: /cluster version 6/ });
  await t.throwsAsync(kept.get(1), { message: /cluster version 6/ });
  await cluster.stop(1);
  await cluster.boot(1);
  await eventually(async () => (await library.status()).clusterVersion === 7);

  const record = (id: number, state: string, attempts: number) => {
    return { id, state, value: 'abcdefgh'[id - 1], attempts, priority: 0, maxAttempts: 5 };
  };
  t.deepEqual(await Promise.all(range(8).map((i) => kept.get(i + 1))), [
    record(1, 'running', 1),
    { ...record(2, 'dead', 1), reason: 'it failed' },
    record(3, 'delayed', 1),
    undefined,
    record(5, 'ready', 1),
    ...[6, 7, 8].map((id) => record(id, 'ready', 0)),
  ]);
  t.deepEqual(await kept.publish('again', { once: 'first' }), { id: 1, added: false });
  t.deepEqual(await kept.remove([1, 3, 7]), { removed: 3 });
  await kept.retryDead();
  const values: unknown[] = [];
  const worker = kept.work(({ value }) => values.push(value));
  await untilCounts(kept, { acknowledged: 5, bytes: 0 });
  await worker.close();
  t.deepEqual(values, ['e', 'f', 'h', 'b']);

  const delayed = await collect(later.list({ state: 'delayed' }));
  t.deepEqual(
    delayed.map(({ value }) => value),
    range(1500),
  );
  t.deepEqual(await later.remove(delayed.map(({ id }) => id)), { removed: 1500 });
  t.is((await later.info()).bytes, 0);
});
