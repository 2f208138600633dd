import { CHANNELS, ChannelTraffic } from '../channels/traffic.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';

const AWAITED_INTERVAL_MS = 100;
const BURST = { intervalMs: 500, messagesMax: 40, bytesMax: 2000 };
const RESUBSCRIBE_INTERVAL_MS = 7000;

/**
 * One client awaits each send, and another sends bursts. Three subscribers run from start to end, one of
 * them slowly, and a fourth is replaced again and again.
 */
export const start: Workload = async ({ kv: { cluster }, load, report }, random) => {
  const traffic = await ChannelTraffic.open(report, cluster, () => load.toleratesOutages);
  if (traffic === null) return undefined;
  const [first, second] = [cluster.nodes.client(), cluster.nodes.client()];
  traffic.subscribe(first, 'first', 'a');
  traffic.subscribe(first, 'second', 'ab');
  traffic.subscribe(second, 'slow', 'a', true);
  let closeLate = (): void => {};
  load.every('late subscriber', RESUBSCRIBE_INTERVAL_MS, async () => {
    closeLate();
    closeLate = traffic.subscribe(second, 'late', random.pick(CHANNELS));
  });
  load.every('awaited sends', AWAITED_INTERVAL_MS, () =>
    traffic.send(first, 'awaited', random.pick(CHANNELS)),
  );
  load.every('bursts of sends', BURST.intervalMs, () => {
    const send = () =>
      traffic.send(second, 'bursts', random.pick(CHANNELS), random.integer(0, BURST.bytesMax));
    return settleAll(Array.from({ length: random.integer(1, BURST.messagesMax) }, send));
  });
  return async () => {
    await traffic.audit();
    report.progress(`channels: ${JSON.stringify(traffic.counts)}`);
  };
};
