import test from 'ava';
import { SpaceGauges } from '../../../lib/server/disk/gauges.ts';
import { SpaceSignals } from '../../../lib/server/space/signals.ts';
import { createLogger } from '../../../lib/util/logger.ts';

for (const [field, reached, available] of [
  ['fullNode', 'space.full', 'space.available'],
  ['overQuotaNode', 'quota.reached', 'quota.available'],
] as const) {
  test(`a node that keeps crossing its limit logs ${available} once a minute`, (t) => {
    const [gauges, logged] = [new SpaceGauges(), [] as string[]];
    gauges.disk.set({ data: 0, dataLimit: 100 });
    gauges.limits.set({ stored: 0, quota: 100 });
    let second = 0;
    const logger = createLogger((_level, event) => logged.push(`${second} ${event}`));
    const signals = new SpaceSignals(logger, gauges, 1);
    for (; second < 200; second += 1) {
      gauges.limits.set({ [field]: second < 50 && second % 2 === 0 ? 1 : null });
      signals.update(1000 * second);
    }
    t.deepEqual(logged, [`0 ${reached}`, `1 ${available}`, `2 ${reached}`, `61 ${available}`]);
  });
}
