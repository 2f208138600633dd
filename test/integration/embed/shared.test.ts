import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { connectToDirectory } from '../../../lib/server/embed/own-client.ts';
import { acquireLock, lockHolder, releaseLock } from '../../../lib/storage/data-dir/lock.ts';
import { replicate, startNode } from '../../../streams/index.ts';
import { eventually } from '../../support/wait.ts';
import { bank } from '../../unit/machine/bank.ts';
import { PATIENT, planCluster } from '../machine/embedding.ts';

test('callers share a node, and it keeps running until the last of them stops', async (t) => {
  const { common, events } = await planCluster(t);
  const start = () => startNode({ ...common, shared: true });
  const first = await start();
  const [second, third] = await Promise.all([start(), start()]);
  await Promise.all([first.ready, second.ready, third.ready]);
  const settings = { 'access.keys': join(common.data, 'missing') };
  await t.throwsAsync(startNode({ ...common, shared: true, settings }), { message: /missing/ });
  const countStarts = (): number => events.filter(({ event }) => event === 'node.start').length;
  const lock = await third.client.lock('report', { ttlMs: 60_000 });
  await using watch = third.client.watch({ key: 'n' });
  await watch.ready;
  await Promise.all([second.stop(), second.stop(), second.closed]);
  await t.throwsAsync(second.client.get('n'), { code: 'CLOSED', message: /stop\(\) was called/ });
  t.like(await first.client.increment('n', 1, PATIENT), { value: 1 });
  t.is(countStarts(), 1);

  const increments = Array.from({ length: 100 }, () => third.client.increment('n', 1, PATIENT));
  await Promise.all([first.stop(), ...increments]);
  t.like(await third.client.increment('n', 1, PATIENT), { value: 102 });
  t.is(countStarts(), 2);
  t.false(lock.signal.aborted);
  const values = [];
  for await (const change of watch) if (values.push(change) === 102) break;
  t.like(values.at(-1), { value: 102 });
  await third.stop();
  t.is(lockHolder(join(common.data, '1')), null);
});

test('a caller that could never run the node is refused at once', async (t) => {
  const { common } = await planCluster(t);
  await using _ = await replicate(bank, common);
  const start = (settings: object) =>
    startNode({ ...common, shared: true, settings: { ...settings } });
  await t.throwsAsync(start({}), {
    code: 'FOREIGN',
    message: /cluster "bank".*its "cluster" setting/,
  });
  await t.throwsAsync(start({ cluster: 'bank' }), { code: 'FOREIGN', message: /machine mismatch/ });
});

test('a caller that cannot reach the node says so, and waits for the directory', async (t) => {
  const { common, find } = await planCluster(t);
  await (await startNode(common)).stop();
  const path = join(common.data, '1');
  const lock = await acquireLock(path);
  writeFileSync(join(path, 'lock'), '1\n');
  const signal = AbortSignal.timeout(200);
  const cancelled = startNode({ ...common, shared: true, signal });
  await t.throwsAsync(cancelled, { any: true, name: 'TimeoutError' });
  const starting = startNode({ ...common, shared: true });
  const warning = await eventually(() => find('start.waiting') ?? false);
  t.like(warning, { why: 'shared', holder: '1' });
  t.regex(String(warning['reason']), /does not answer at tcp:.* another container/);
  releaseLock(lock);
  await using node = await starting;
  t.like(await node.client.put('a', 1, PATIENT), { rev: 1 });
});

test('a waiting caller learns that the node has ended before its client is unavailable', async (t) => {
  const { common } = await planCluster(t);
  const node = await startNode(common);
  const reports: { isServed: boolean; state: string }[] = [];
  const own = await connectToDirectory(join(common.data, '1'), {}, (isServed) =>
    reports.push({ isServed, state: own.client.state }),
  );
  t.teardown(() => own.client.close());
  await eventually(() => reports.at(-1)?.isServed === true);
  const count = reports.length;
  await node.stop();
  const loss = await eventually(() => reports.slice(count).find((it) => !it.isServed) ?? false);
  t.is(loss.state, 'ready');
});

test('a waiting caller whose client is closed no longer relies on its connection', async (t) => {
  const { common } = await planCluster(t);
  await using _node = await startNode(common);
  const reports: boolean[] = [];
  const own = await connectToDirectory(join(common.data, '1'), {}, (it) => reports.push(it));
  await eventually(() => reports.at(-1) === true);
  await own.client.close();
  t.false(reports.at(-1));
});
