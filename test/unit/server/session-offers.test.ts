import test from 'ava';
import { isOfferedId } from '../../../lib/protocol/client/sessions.ts';
import { CLUSTER_ID_MAX } from '../../../lib/raft/membership/cluster-id.ts';
import { computeOfferedId } from '../../../lib/server/admission/session-offers.ts';

const LAST_COUNT = 2 ** 26 - 1;

function listIds(terms: readonly number[], counts: readonly number[]): readonly number[] {
  return terms.flatMap((term) =>
    counts.map((count) => computeOfferedId(CLUSTER_ID_MAX, term, count)),
  );
}

test('a term in which release 0.7.0 makes offers has the same IDs as in that release', (t) => {
  for (const term of [1, 2, 2 ** 20 - 1])
    for (const count of [0, 1, LAST_COUNT])
      t.deepEqual(listIds([term], [count]), [
        2 ** 46 + ((CLUSTER_ID_MAX + term * 2 ** 26 + count) % 2 ** 46),
      ]);
});

test('consecutive terms offer valid and distinct IDs, however large they are', (t) => {
  for (const middle of [2 ** 20, 948_000_000, 2 ** 32, 2 ** 40 - 2]) {
    const ids = listIds([middle - 2, middle - 1, middle, middle + 1], [0, 1, 2 ** 20, LAST_COUNT]);
    t.true(ids.every(isOfferedId));
    t.is(new Set(ids).size, ids.length);
  }
});

test('terms that share a block of IDs start in different parts of it', (t) => {
  const ids = listIds(
    Array.from({ length: 64 }, (_, i) => 5 + i * 2 ** 20),
    [0, 1, 2 ** 20 - 1],
  );
  t.is(new Set(ids).size, ids.length);
});
