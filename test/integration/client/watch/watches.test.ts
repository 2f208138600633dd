import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { XPublisher } from 'zeromq';
import type { Watch, WatchItem, WatchOptions } from '../../../../lib/client/client.ts';
import { resolveWatchOptions } from '../../../../lib/client/common/options.ts';
import { extractPrefixRanges } from '../../../../lib/client/features/watch/revision-range.ts';
import { type SubmitRequest, WatchManager } from '../../../../lib/client/features/watch/watches.ts';
import { ClientAuth } from '../../../../lib/client/platform/auth.ts';
import { SYSTEM_PLATFORM } from '../../../../lib/client/platform/system-platform.ts';
import { StallReporter } from '../../../../lib/client/time/stalls.ts';
import {
  encodeEvent,
  exactProgressTopic,
  WATCH_STATUS_TOPIC,
} from '../../../../lib/protocol/events.ts';
import { keySelector } from '../../../../lib/protocol/selectors.ts';
import { ConfigError } from '../../../../lib/util/errors.ts';
import { eventually } from '../../../support/wait.ts';

/** Opens a watch on a stub cluster that has exactly three changes. */
function openWatch(options: WatchOptions = { since: 0 }): Watch<WatchItem> {
  const changes = [1, 2, 3].map((rev) => ({ rev, key: 'a', value: rev }));
  const watches = createManager(async (op, args) => {
    if (op === 'members') return { members: [] };
    if (op === 'range') return { entries: [{ key: 'a', value: 3, rev: 3 }], at: 3, more: false };
    return { changes: args['since'] === 0 ? changes : [], at: 3, more: false };
  });
  return watches.open(options);
}

function createManager(submit: SubmitRequest): WatchManager {
  const platform = SYSTEM_PLATFORM;
  const stalls = new StallReporter(platform);
  return new WatchManager({
    platform,
    stalls,
    submit,
    auth: new ClientAuth(),
    clusterId: () => null,
  });
}

test('the rev of a closed watch covers consumed changes but not buffered ones', async (t) => {
  const watch = openWatch();
  await watch.next();
  t.is(watch.rev, 1);
  watch.close();
  t.is(watch.rev, 1);
});

test('the rev of a closed watch is the latest revision if all changes were consumed', async (t) => {
  const watch = openWatch();
  for (const rev of [1, 2, 3]) t.is((await watch.next()).value?.rev, rev);
  watch.close();
  t.is(watch.rev, 3);
});

test('the rev of a watch does not advance after its observer unsubscribes', async (t) => {
  const watch = openWatch();
  await new Promise<void>((resolve) => {
    const subscription = watch.subscribe(() => {
      subscription.unsubscribe();
      resolve();
    });
  });
  t.is(watch.rev, 1);
});

test('a watch fails with OTHER_HISTORY if since is ahead of the cluster', async (t) => {
  const error = await t.throwsAsync(openWatch({ since: 10 }).next());
  t.like(error, { code: 'OTHER_HISTORY', outcome: 'rejected' });
  t.regex(error?.message ?? '', /after revision 10: the cluster is only at revision 3/);
});

test('a watch with onCompacted: reread delivers all keys if since is ahead of the cluster', async (t) => {
  const watch = openWatch({ since: 10, onCompacted: 'reread' });
  t.like((await watch.next()).value, { reread: 'begin', rev: 3 });
  t.like((await watch.next()).value, { key: 'a', value: 3, rev: 3 });
  t.like((await watch.next()).value, { reread: 'end', rev: 3 });
  t.is(watch.rev, 3);
  watch.close();
});

const rejects = test.macro({
  exec(t, options: object, problem: RegExp) {
    t.throws(() => resolveWatchOptions(options as WatchOptions), {
      instanceOf: ConfigError,
      message: problem,
    });
  },
  title: (_, options) =>
    `watch rejects ${JSON.stringify(options).slice(0, 60)} and names the option`,
});

test(rejects, { prefix: 'a', key: 'a' }, /key: cannot be combined with prefix/);
test(rejects, { key: '' }, /key must be .* not empty/);
test(rejects, { prefix: 5 }, /prefix must be a string/);
test(rejects, { prefix: 'x'.repeat(1025) }, /at most 1024 bytes/);
test(rejects, { key: '\ud800' }, /key must be a string/);
test(rejects, { since: -1 }, /since must be a revision/);
test(rejects, { since: 1.5 }, /since must be a revision/);
test(rejects, { onCompacted: 'ignore' }, /'fail' or 'reread'/);
test(rejects, { bufferBytes: 0 }, /bufferBytes must be/);

test('the default watch options select all keys, starting now', (t) => {
  t.like(resolveWatchOptions({}), { prefix: null, key: null, since: null, onCompacted: 'fail' });
});

test('malformed events produce no revision ranges', (t) => {
  const events: readonly [topic: string, fields: object][] = [
    [exactProgressTopic('a'), { rev: 4, last: 9 }],
    [exactProgressTopic('a'), { rev: 'x', last: 0 }],
    [exactProgressTopic('a'), { rev: -1, last: -2 }],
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

const KEY_COUNT = 200;

/**
 * Watches each of many keys, and then deletes them all in one log entry whose events are dropped.
 * The node announces a rotation of an hour, so the watches cannot recover by polling.
 */
async function dropEvents(t: ExecutionContext) {
  const socket = new XPublisher({ linger: 0, sendTimeout: 0, sendHighWaterMark: 0 });
  await socket.bind('tcp://127.0.0.1:*');
  const keys = Array.from({ length: KEY_COUNT }, (_, i) => `${i % 2 ? 'k' : 'l'}/${i}/`);
  const node = { rev: 0, round: 0, queries: 0 };
  const publish = (topic: string, fields: object): void => {
    const header = { node: 1, at: 0, seq: 1, rev: node.rev, every: 3_600_000 };
    void socket.send([topic, encodeEvent({ ...header, ...fields })]);
  };
  const publishRound = (): void =>
    publish(WATCH_STATUS_TOPIC, { round: ++node.round, notified: 0 });
  const timer = setInterval(publishRound, 20);
  const submit: SubmitRequest = async (op, { prefix, since }) => {
    if (op === 'members') return { members: [{ id: 1, events: socket.lastEndpoint }] };
    node.queries += 1;
    await sleep(5);
    const changes = keys
      .map((key, i) => ({ rev: i + 1, key, deleted: true }))
      .filter(
        ({ rev, key }) => rev > Number(since) && rev <= node.rev && key.startsWith(`${prefix}`),
      );
    return { changes, at: node.rev, more: false };
  };
  const manager = createManager(submit);
  t.teardown(async () => {
    clearInterval(timer);
    await manager.close();
    socket.close();
  });
  const watches = keys.map((key) => manager.open({ key }));
  // Each watch subscribes to two topics, and the client to one more.
  for (let i = 0; i <= 2 * KEY_COUNT; i += 1) await socket.receive();
  await Promise.all(watches.map(({ ready }) => ready));
  // A client can miss a round only after it has seen one.
  publishRound();
  node.rev = 1;
  keys.unshift('other');
  for (const key of keys) publish(exactProgressTopic(keySelector(key)), { last: 0 });
  await eventually(() => watches.every(({ rev }) => rev === 1));
  Object.assign(node, { rev: keys.length, queries: 0 });
  const expectDeletes = async (): Promise<void> => {
    const received = await Promise.all(watches.map(async (watch) => (await watch.next()).value));
    t.deepEqual(received, keys.map((key, i) => ({ rev: i + 1, key, deleted: true })).slice(1));
    t.true(
      watches.every(({ isIdle }) => isIdle),
      'no change is delivered twice',
    );
    t.true(node.queries < KEY_COUNT / 4, `${node.queries} queries`);
  };
  return { node, expectDeletes };
}

test('all watches fetch their changes together if a round of progress events is missing', async (t) => {
  const { node, expectDeletes } = await dropEvents(t);
  node.round += 1;
  await expectDeletes();
});
