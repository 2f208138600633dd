import test from 'ava';
import { clientError } from '../../../lib/client/common/request.ts';
import { StallReporter } from '../../../lib/client/time/stalls.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { MemoryCluster } from './recipes-fixture.ts';

test('a thousand failing tasks share one warning per minute, and a brief failure has none', (t) => {
  const clock = manualClock();
  const warnings: string[] = [];
  const warn = (message: string) => warnings.push(message);
  const reporter = new StallReporter({
    clock,
    warn,
    printError: warn,
    raise: ({ message }) => warn(message),
  });
  const stalls = Array.from({ length: 1000 }, (_, i) => reporter.track('work', `worker ${i}`));
  const failFor = (seconds: number) => {
    for (let i = 0; i < seconds; i += 1) {
      for (const stall of stalls) stall.onFailure(clientError('lease.grant', 'NO_SPACE', 'full'));
      clock.advance(1000);
    }
  };
  for (let round = 0; round < 5; round += 1) {
    failFor(3);
    for (const stall of stalls) stall.onProgress();
  }
  t.deepEqual(warnings, []);
  failFor(70);
  const cause = 'and keeps trying: lease.grant: full (NO_SPACE, rejected)';
  t.deepEqual(
    warnings,
    [3, 63].map((s) => `worker 0 has been failing for ${s} s, ${cause}`),
  );
});

test('a waiter, an observer, a registration and a release each report an outage', async (t) => {
  const cluster = new MemoryCluster();
  const client = cluster.connect();
  const ttlMs = 600;
  await client.leases.register('service', 1, { ttlMs });
  const lock = await client.locks('held').acquire(null, { ttlMs });
  cluster.lossRate = 1;
  void lock.release();
  client
    .locks('wanted')
    .acquire(null, {})
    .catch(() => {});
  void client.election().observe().next();
  await cluster.run(10_000);
  t.deepEqual(cluster.warnings.map((line) => line.replace(/ has been failing.*/, '')).sort(), [
    'the observer of elections/a/',
    'the registration of the key service',
    `the removal of the key ${lock.key}`,
    'the wait for locks/wanted/',
  ]);
});

test('a waiter reports the end of its lease, and not the request that this aborted', async (t) => {
  const cluster = new MemoryCluster();
  cluster.unanswered.add('put').add('lease.keep');
  cluster
    .connect(undefined, 'stepwise')
    .locks()
    .acquire(null, { ttlMs: 4000 })
    .catch(() => {});
  await cluster.run(10_000);
  t.regex(
    cluster.warnings.join('\n'),
    /^the wait for locks.* could not be renewed .*LEASE_EXPIRED.*$/,
  );
});
