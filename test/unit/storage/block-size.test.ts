import test from 'ava';
import { findBlockBytes } from '../../../lib/storage/space/block-size.ts';

const MIB = 1 << 20;
const df = (): string =>
  'Filesystem 1024-blocks Used Available Capacity Mounted on\n' +
  'host share 2 4000000 1000000 3000000 25% /data\n';

test('the block size comes from df if statfs reports a large one', (t) => {
  t.is(findBlockBytes('/data', { bsize: MIB, blocks: 1_000_000 }, df), 4096);
  t.is(findBlockBytes('/data', { bsize: MIB / 8, blocks: 31_251 }, df), MIB / 8);
});

test('the block size comes from statfs if it is a usual one, or if df fails', (t) => {
  const missing = (): string => {
    throw new Error('spawn df ENOENT');
  };
  t.is(findBlockBytes('/data', { bsize: 1024, blocks: 1 }, df), 1024);
  for (const run of [missing, () => '']) {
    t.is(findBlockBytes('/data', { bsize: MIB, blocks: 1 }, run), MIB);
  }
});
