import test from 'ava';
import { encodePlainJobs } from '../../../lib/protocol/client/fast-jobs.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack, packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';

test('encodePlainJobs decodes like packPortable, at every width of a number', (t) => {
  const numbers = [1, 127, 128, 65_536, 2 ** 32 - 1, 2 ** 32, 2 ** 48 - 1];
  const jobs = numbers.map((id, i) => {
    return {
      id,
      attempt: 1 + 100 * i,
      publishedAt: id,
      ...(i % 2 === 0 && { delivery: id }),
      ...(i % 3 === 0 && { key: '€'.repeat(1 + 50 * i), group: '€' }),
      value: new Raw(pack('x'.repeat(9 ** (i % 6)))),
    };
  });
  for (const some of [[], jobs, ...jobs.map((job) => [job])])
    t.deepEqual(unpack(encodePlainJobs(some).bytes), unpack(packPortable(some)));
});
