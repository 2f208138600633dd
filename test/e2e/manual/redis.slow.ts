import test, { type ExecutionContext } from 'ava';
import { createGate } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { compileRecipes } from './compile-recipes.ts';

/** Binds the recipes to two clients of a new cluster, which stand for two processes. */
async function loadRecipes(t: ExecutionContext) {
  const bind = await compileRecipes(t, 'docs/migrating.md');
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  return { cluster, client, here: bind(client), there: bind(cluster.client()) };
}

test.serial('the cache reloads after an invalidation, a failed load and a gap', async (t) => {
  const { cluster, here, there } = await loadRecipes(t);
  const source = new Map<string, number>(Object.entries({ a: 1, b: 1, slow: 1 }));
  const gate = createGate();
  const load = async (key: string): Promise<number> => {
    const value = source.get(key);
    if (value === undefined) throw new Error('missing');
    if (key === 'slow') await gate.opened;
    return value;
  };
  const [writer, reader] = [await here.createCache('c', load), await there.createCache('c', load)];
  const inFlight = reader.get('slow');
  await Promise.all([writer.get('a'), reader.get('a'), reader.get('b')]);
  await t.throwsAsync(reader.get('new'), { message: 'missing' });
  for (const key of ['a', 'b', 'slow', 'new']) source.set(key, 2);
  await writer.invalidate('slow');
  await writer.invalidate('a');
  t.is(await writer.get('a'), 2);
  await eventually(async () => (await reader.get('a')) === 2);
  gate.open();
  t.deepEqual([await inFlight, await reader.get('slow'), await reader.get('new')], [1, 2, 2]);

  t.is(await reader.get('b'), 1);
  await cluster.stop(1);
  await eventually(async () => (await reader.get('b')) === 2);
});

test.serial('a writer and a watcher see the previous value of a key', async (t) => {
  const { client, here, there } = await loadRecipes(t);
  t.is(await here.swap('k/a', 1), undefined);
  const changes: { key: string }[] = [];
  const watching = (async () => {
    for await (const change of there.watchWithPrevious('k/')) {
      if (changes.push(change) && change.previous === 'last') return;
    }
  })();
  // The watcher reports no change from before its first read.
  await eventually(async () => (await client.put('k/probe', 1)) && changes.length > 0);
  t.is(await here.swap('k/a', 2), 1);
  await client.delete('k/a');
  await client.put('k/a', 'last', { ttlMs: 1 });
  await watching;
  t.deepEqual(
    changes.filter(({ key }) => key === 'k/a'),
    [
      { key: 'k/a', previous: 1, value: 2 },
      { key: 'k/a', previous: 2, value: undefined },
      { key: 'k/a', previous: undefined, value: 'last' },
      { key: 'k/a', previous: 'last', value: undefined },
    ],
  );
});
