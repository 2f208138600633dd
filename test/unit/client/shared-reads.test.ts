import test from 'ava';
import { SharedReads } from '../../../lib/client/features/queues/shared-reads.ts';

test('callers that arrive during a read share the next one, also after a failure', async (t) => {
  let count = 0;
  const reads = new SharedReads(async () => {
    count += 1;
    if (count === 1) throw new Error('down');
    return { count };
  });
  const [first, ...others] = ['a', 'a', 'a', 'b'].map((queue) => reads.read(queue));
  await t.throwsAsync(first as Promise<unknown>, { message: 'down' });
  t.deepEqual(await Promise.all(others), [{ count: 3 }, { count: 3 }, { count: 2 }]);
  t.deepEqual(await reads.read('a'), { count: 4 });
});
