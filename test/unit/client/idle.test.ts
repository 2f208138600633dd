import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import type { Calls } from '../../../lib/client/calls/calls.ts';
import { resolveClientOptions } from '../../../lib/client/common/options.ts';
import type { FeatureEnvironment } from '../../../lib/client/features/leases/environment.ts';
import { Queue } from '../../../lib/client/features/queues/queue.ts';
import { Queues } from '../../../lib/client/features/queues/queues.ts';
import { StallReporter } from '../../../lib/client/time/stalls.ts';
import { manualClock } from '../../support/manual-clock.ts';

test('many calls of idle share their reads, and warn once when the queue is stuck', async (t) => {
  const [clock, warnings] = [manualClock(), [] as string[]];
  const warn = (message: string) => warnings.push(message);
  const stalls = new StallReporter({
    clock,
    warn,
    printError: warn,
    raise: ({ message }) => warn(message),
  });
  const environment = { clock, stalls, client: { request() {} } } as unknown as FeatureEnvironment;
  let [ready, readCount, overdue] = [30, 0, true];
  const call = async () => {
    readCount += 1;
    return { ready, overdue, running: 0, acknowledged: 0, dead: 0 };
  };
  const calls = { call } as unknown as Calls;
  const settings = resolveClientOptions({ endpoints: ['tcp://a:1'] });
  const queue = new Queue(new Queues(calls, environment, settings, undefined), 'q');
  const idle = Promise.all(Array.from({ length: 100 }, () => queue.idle()));
  const pass = async (seconds: number, jobsPerSecond: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      ready -= jobsPerSecond;
      clock.advance(1000);
      await setImmediate();
    }
  };
  await pass(20, 1);
  t.deepEqual(warnings, []);
  await pass(30, 0);
  t.is(warnings.length, 1);
  t.regex(
    warnings[0] ?? '',
    /no progress in the queue q .* 10 ready .* check that it has a worker/,
  );
  t.true(readCount <= 2 * 50);
  await pass(1, 10);
  t.is(await Promise.race([idle, pass(3, 0).then(() => 'waiting')]), 'waiting');
  overdue = false;
  await pass(1, 0);
  await idle;
});
