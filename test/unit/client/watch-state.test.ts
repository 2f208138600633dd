import test from 'ava';
import { clientErrorReply } from '../../../lib/client/common/error.ts';
import type { AnyItem } from '../../../lib/client/features/watch/items.ts';
import { type WatchQuery, WatchState } from '../../../lib/client/features/watch/watch-state.ts';

const COMPACTED = { ...clientErrorReply('COMPACTED', 'gone'), oldest: 8 };

/** Starts a watch at revision 0, whose first query is in flight. */
function startWatch(key: string | null = null) {
  const items: AnyItem[] = [];
  const failures: string[] = [];
  const state = new WatchState({
    ...{ prefix: 'a', key, since: 0, initial: false, onCompacted: 'fail', bufferBytes: 1e6 },
    deliver: (item) => void items.push(item),
    onFailure: ({ code }) => void failures.push(code),
  });
  return { state, items, failures, query: state.nextQuery(0) as WatchQuery };
}

function progress(after: number, upTo: number) {
  return { after, upTo, changes: [], ends: [upTo], bytes: 0 };
}

for (const key of [null, 'a']) {
  const subject = `a subscribed watch of a ${key === null ? 'prefix' : 'key'}`;
  test(`${subject} continues if COMPACTED overtakes its events`, (t) => {
    const { state, items, failures, query } = startWatch(key);
    const change = { rev: 3, key: 'a', value: 1 };
    state.onRange(progress(0, 0), 0);
    state.onQueryReply(query, COMPACTED, 10);
    t.is(state.nextQuery(10), null);
    state.onRange({ ...progress(0, 3), changes: [change] }, 20);
    state.onRange(progress(3, 10), 100);
    t.deepEqual([failures, items, state.deliveredRev], [[], [change], 10]);
    t.is(state.nextQuery(600), null);
  });
}

test('a subscribed watch fails with COMPACTED if its events do not arrive', (t) => {
  const { state, failures, query } = startWatch();
  state.onRange(progress(0, 0), 0);
  state.onQueryReply(query, COMPACTED, 10);
  state.onQueryReply(state.nextQuery(510) as WatchQuery, COMPACTED, 520);
  t.deepEqual(failures, ['COMPACTED']);
});

test('a watch fails with COMPACTED at once if its subscription began after a compacted change', (t) => {
  const { state, failures, query } = startWatch();
  state.onRange(progress(1, 2), 0);
  state.onQueryReply(query, COMPACTED, 10);
  t.deepEqual([failures, state.deliveredRev], [['COMPACTED'], 0]);
});

test('a watch fails with COMPACTED at once if it has no subscription', (t) => {
  const { state, failures, query } = startWatch();
  state.onQueryReply(query, COMPACTED, 10);
  t.deepEqual(failures, ['COMPACTED']);
});
