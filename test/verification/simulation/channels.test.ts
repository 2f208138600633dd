import test from 'ava';
import { runChannels } from '../../../lib/sim/scenarios/channel-run.ts';

test('channels keep their order and report every loss, although nodes and subscribers fail', async (t) => {
  const { violation, checker } = await runChannels(1);
  t.is(violation, null);
  for (const point of ['channelLoss', 'channelMoved', 'channelQueueFull', 'channelCalm'] as const)
    t.true(checker.coverage[point] > 0, point);
});
