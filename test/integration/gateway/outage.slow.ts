import test from 'ava';
import { eventually } from '../../support/wait.ts';
import { startGateway } from './fixture.ts';

test('a watch ends without a quorum, and a channel only without any node', async (t) => {
  const { root, cluster } = await startGateway(t, { nodes: 2, timeoutMs: 5000 });
  const [channel, watch] = [await root.stream('channels/c'), await root.stream('watch')];
  await cluster.stop(2);
  await watch.ended;
  t.is(watch.events.at(-1)?.event, 'error');
  await root.ok('channel.send', { channel: 'c', values: [1] });
  await eventually(() => channel.events.some(({ data }) => data === '1'));
  await cluster.stop(1);
  await channel.ended;
  t.regex(channel.events.at(-1)?.data ?? '', /UNREACHABLE/);
});
