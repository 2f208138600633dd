import test from 'ava';
import { formatTable } from '../../../bench/features/table.ts';
import { createSamples } from '../../../bench/features/values.ts';

test('createSamples returns values of nearly the given size, which depend only on the seed', (t) => {
  for (const { value, mark } of createSamples(7, 100_000)) {
    const json = JSON.stringify(value);
    t.is(Math.round(Buffer.byteLength(json) / 1000), 100);
    t.true(json.includes(mark));
  }
  t.deepEqual(createSamples(7, 100), createSamples(7, 100));
  t.notDeepEqual(createSamples(7, 100), createSamples(8, 100));
});

test('formatTable leaves out the ratio of a feature without a peer, and the cells that were not measured', (t) => {
  const place = { stage: 'gateway', bytes: 100, outstanding: 1 } as const;
  const table = formatTable([
    { ...place, feature: 'put', ops_per_s: 12_345, peer: 'etcd', ratio: 1.5 },
    { ...place, feature: 'put', bytes: 100_000, ops_per_s: 7.25, peer: 'etcd', ratio: 0.333 },
    { ...place, feature: 'job', ops_per_s: 400 },
  ]);
  t.deepEqual(table.split('\n'), [
    '| Feature | Peer | 100 B × 1 | 100 kB × 1 |',
    '|---|---|---|---|',
    '| **HTTP gateway, three nodes** |  |  |  |',
    '| Put | etcd | 1.50 (12,300) | 0.33 (7.25) |',
    '| Publish and work |  | (400) |  |',
  ]);
});
