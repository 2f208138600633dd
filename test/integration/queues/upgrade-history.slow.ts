import test from 'ava';
import { collect } from './queue-fixture.ts';
import { upgrade } from './upgrade-fixture.ts';

for (const [version, release] of [
  [5, '0.4.0'],
  [6, '0.5.0'],
  [7, '0.6.0'],
  [8, '0.7.0'],
  [9, '0.8.0'],
] as const) {
  test.serial(
    `the jobs of release ${release} can be paged, and complete with results`,
    async (t) => {
      const client = await upgrade(t, version);
      const kept = client.queue('kept');
      await kept.pause();
      await kept.configure({ keepCompleted: {} });
      for (const state of ['running', 'dead'] as const) {
        const all = await collect(kept.list({ state }));
        t.is(all.length, (await kept.info())[state]);
        t.deepEqual(
          await collect(kept.list({ state, reverse: true, offset: 1 })),
          all.reverse().slice(1),
        );
      }
      for (const { lease } of (await client.request('lease.list', {}))['leases'] as {
        lease: number;
      }[])
        await client.revokeLease(lease);
      await kept.retryDead();
      const ready = await collect(kept.list({ state: 'ready' }));
      t.true(ready.length > 0);
      await kept.resume();
      await using _ = kept.work((job) => job.progress(job.id).then(() => job.value));
      await kept.idle({ retries: false });
      const completed = await collect(kept.list({ state: 'completed' }));
      for (const { id, value, key, priority } of ready)
        t.like(
          completed.find(({ progress }) => progress === id),
          { value, key, priority, result: value },
        );
    },
  );
}
