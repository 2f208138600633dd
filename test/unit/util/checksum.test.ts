import test from 'ava';
import { checksum, combineChecksums } from '../../../lib/util/checksum.ts';

test('combineChecksums returns the checksum of both parts, wherever the bytes are split', (t) => {
  const bytes = Uint8Array.from({ length: (1 << 20) + 3 }, (_, i) => Math.imul(i, i) >>> 7);
  for (const secondBytes of [0, 1, 2, 3, 255, 4096, 100_000, (1 << 20) - 1, bytes.length]) {
    const at = bytes.length - secondBytes;
    const [first, second] = [checksum(bytes.subarray(0, at)), checksum(bytes.subarray(at))];
    t.is(combineChecksums(first, second, secondBytes), checksum(bytes), `${secondBytes} bytes`);
  }
});
