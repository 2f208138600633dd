import test from 'ava';
import { ClientAuth } from '../../../../lib/client/auth.ts';
import type { Watch, WatchItem, WatchOptions } from '../../../../lib/client/client.ts';
import { resolveWatchOptions } from '../../../../lib/client/options.ts';
import { extractPrefixRanges } from '../../../../lib/client/watch/revision-range.ts';
import { WatchManager } from '../../../../lib/client/watch/watches.ts';
import { ConfigError } from '../../../../lib/util/errors.ts';

/** A watch of a cluster in which three changes have happened, and nothing more will. */
function watched(options: WatchOptions = { since: 0 }): Watch<WatchItem> {
  const changes = [1, 2, 3].map((rev) => ({ rev, key: 'a', value: rev }));
  const watches = new WatchManager(
    async (op, args) => {
      if (op === 'members') return { members: [] };
      if (op === 'range') return { entries: [{ key: 'a', value: 3, rev: 3 }], at: 3, more: false };
      return { changes: args['since'] === 0 ? changes : [], at: 3, more: false };
    },
    () => null,
    new ClientAuth(),
  );
  return watches.open(options);
}

test('a watch that is closed goes on later after what was taken, not after what waited', async (t) => {
  const watch = watched();
  await watch.next();
  t.is(watch.rev, 1);
  watch.close();
  t.is(watch.rev, 1);
});

test('one that is closed when all was taken goes on after all that is known', async (t) => {
  const watch = watched();
  for (const rev of [1, 2, 3]) t.is((await watch.next()).value?.rev, rev);
  watch.close();
  t.is(watch.rev, 3);
});

test('what comes to a subscriber that has left comes again', async (t) => {
  const watch = watched();
  await new Promise<void>((resolve) => {
    const subscription = watch.subscribe(() => {
      subscription.unsubscribe();
      resolve();
    });
  });
  t.is(watch.rev, 1);
});

test('a rev that the cluster has not got to is of another history: the watch ends and says so', async (t) => {
  const error = await t.throwsAsync(watched({ since: 10 }).next());
  t.like(error, { code: 'OTHER_HISTORY', outcome: 'rejected' });
  t.regex(error?.message ?? '', /after rev 10, and the cluster has only got to 3/);
});

test('or it begins with the keys as they are, and says so', async (t) => {
  const watch = watched({ since: 10, onCompacted: 'reread' });
  t.like((await watch.next()).value, { reread: 'begin', rev: 3 });
  t.like((await watch.next()).value, { key: 'a', value: 3, rev: 3 });
  t.like((await watch.next()).value, { reread: 'end', rev: 3 });
  t.is(watch.rev, 3);
  watch.close();
});

const refuses = test.macro({
  exec(t, options: object, problem: RegExp) {
    t.throws(() => resolveWatchOptions(options as WatchOptions), {
      instanceOf: ConfigError,
      message: problem,
    });
  },
  title: (_, options) => `${JSON.stringify(options).slice(0, 60)} is refused by name`,
});

test(refuses, { prefix: 'a', key: 'a' }, /key: not together with prefix/);
test(refuses, { key: '' }, /key must be .* not empty/);
test(refuses, { prefix: 5 }, /prefix must be a string/);
test(refuses, { prefix: 'x'.repeat(1025) }, /at most 1024 bytes/);
test(refuses, { key: '\ud800' }, /key must be a string/);
test(refuses, { since: -1 }, /since must be a rev/);
test(refuses, { since: 1.5 }, /since must be a rev/);
test(refuses, { onCompacted: 'ignore' }, /fail or reread/);
test(refuses, { bufferBytes: 0 }, /bufferBytes must be/);

test('left out means: all keys, from now on', (t) => {
  t.like(resolveWatchOptions({}), { prefix: null, key: null, since: null, onCompacted: 'fail' });
});

test('what a node cannot truly say of its changes is not believed', (t) => {
  const events: readonly [topic: string, fields: object][] = [
    ['mark.a', { rev: 4, last: 9 }],
    ['mark.a', { rev: 'x', last: 0 }],
    ['mark.a', { rev: -1, last: -2 }],
    ['kv.a', { rev: 4, key: 'a', after: [1, [1], [1, 9], ['a', 1], null] }],
    ['kv.a', { rev: 4, key: 5, after: [[1, 2]] }],
    ['batch.1.a', { rev: 4, after: 9, changes: [] }],
    ['batch.1.a', { rev: 4, after: 1, changes: [{ rev: 4 }] }],
    ['batch.1.a', { rev: 4, after: 1, changes: [null] }],
    ['batch.2.a', { rev: 4, after: 1, changes: [] }],
    ['raft.commit', { rev: 4, key: 'a', after: [[1, 2]] }],
  ];
  for (const [topic, fields] of events) {
    t.deepEqual(
      extractPrefixRanges({ topic, event: { node: 1, at: 0, seq: 1, ...fields } }, 1),
      [],
    );
  }
});
