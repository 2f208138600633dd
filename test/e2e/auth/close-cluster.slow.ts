/** Closes an open cluster as docs/security.md says, under load. */
import test from 'ava';
import { raftmq } from './command.ts';
import { findLeaks, RECORDING } from './leaks.ts';
import { LoadedCluster } from './loaded-cluster.ts';

test.serial('an open cluster under load is closed by three rolling restarts', async (t) => {
  const secret = await raftmq('secret');
  const cluster = await LoadedCluster.start(t, undefined, { settings: RECORDING });
  await cluster.startApplication('open', {});
  await cluster.restartAll(`none,${secret}`);
  await cluster.startApplication('both', { secret: `${secret},none` });
  await cluster.stopApplication('open');
  await cluster.restartAll(`${secret},none`);
  await cluster.startApplication('closed', { secret });
  await cluster.restartAll(secret);
  await cluster.finish();

  t.deepEqual(await cluster.tryEachNode({ secret }), ['accepted']);
  t.deepEqual(await cluster.tryEachNode({}), ['UNAUTHORIZED']);
  t.deepEqual(await findLeaks(cluster.nodes, [secret]), []);
});
