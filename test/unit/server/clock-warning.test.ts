import test from 'ava';
import { ClockWarning } from '../../../lib/server/queues/wall-clock-reports.ts';
import { createLogger } from '../../../lib/util/logger.ts';

test('a node warns once a minute about logged times that its clock has not reached', (t) => {
  const [warnings, queues] = [[] as unknown[], { recordedWallMs: 0 }];
  let now = 1_000_000;
  const warning = new ClockWarning({
    clock: { now: () => now, wall: () => now },
    logger: createLogger((_, event, { ms }) => warnings.push([event, ms])),
    stateMachine: { queues },
  } as never);
  const apply = (aheadMs: number, afterMs = 1): void => {
    now += afterMs;
    queues.recordedWallMs = now + aheadMs;
    warning.onApplied();
  };
  for (const aheadMs of [-900_000, 0, 1000]) apply(aheadMs);
  t.deepEqual(warnings, [], 'an old entry or a small difference is normal');
  apply(30_000);
  apply(31_000);
  apply(32_000, 60_000);
  t.deepEqual(warnings, [
    ['clock.differs', 30_000],
    ['clock.differs', 32_000],
  ]);
});
