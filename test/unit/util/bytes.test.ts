import test from 'ava';
import { formatBytes } from '../../../lib/util/bytes.ts';

test('formatBytes picks the largest unit that fits', (t) => {
  t.deepEqual([0, 1023, 1024, 1.5 * 2 ** 20, 300 * 2 ** 30, 2 ** 50].map(formatBytes), [
    '0 bytes',
    '1023 bytes',
    '1.0 KiB',
    '1.5 MiB',
    '300.0 GiB',
    '1.0 PiB',
  ]);
});
