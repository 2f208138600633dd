import test from 'ava';
import { batchTopic, parseBatchTopic } from '../../../lib/protocol/events.ts';
import { bundleSelector, keySelector } from '../../../lib/protocol/selectors.ts';
import { parseWatchBundleRequest } from '../../../lib/protocol/watch-bundles.ts';
import { limitCopies } from '../../../lib/server/events/publisher.ts';
import { WatchIndex, WatchProgress } from '../../../lib/server/events/watch-progress.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion,
  put,
  read,
  txn,
} from '../../sim/scenarios/models/kv-driver.ts';

const BUNDLE = bundleSelector('b');
const add = (selector: string) => [{ selector, isAdded: true }];

test('a topic identifies its selector, and is the start of no other topic', (t) => {
  const selectors = ['', 'a', 'ab', 'key.1.a', '😀'].flatMap((it) => [
    it,
    keySelector(it),
    bundleSelector(it),
  ]);
  const topics = selectors.map(batchTopic);
  t.deepEqual(topics.map(parseBatchTopic), selectors);
  t.false(topics.some((topic, i) => topics.some((other, j) => i !== j && other.startsWith(topic))));
});

test('a malformed request of a bundle is ignored', (t) => {
  const parse = (text: string) => parseWatchBundleRequest(`sync.watches.\t${text}`);
  t.deepEqual(parse('b\t1\t+1*a'), { bundle: BUNDLE, number: 1, edits: add('a') });
  for (const text of ['', 'b\tx\t', 'b\t1\t+2*a', 'b\t1\t+1*ab', 'b\t1\t1*a'])
    t.is(parse(text), null);
});

test('a node applies only the next request of a subscribed bundle', (t) => {
  const progress = new WatchProgress(0);
  progress.editBundle({ bundle: BUNDLE, number: 1, edits: add('a') });
  progress.setSubscriptions([], [batchTopic(BUNDLE)], []);
  progress.editBundle({ bundle: BUNDLE, number: 2, edits: add('b') });
  progress.editBundle({ bundle: BUNDLE, number: 1, edits: add('c') });
  for (const [i, key] of ['a', 'b', 'c'].entries()) progress.record({ rev: i + 1, key });
  t.deepEqual(progress.drainBatches(), [
    { prefix: BUNDLE, after: 0, changes: [{ rev: 3, key: 'c' }], confirms: [1, 0] },
  ]);
});

test('bundles get no members beyond the memory limit, until one of them ends', (t) => {
  const index = new WatchIndex(1);
  const [first, second] = [{ selector: BUNDLE }, { selector: bundleSelector('c') }];
  for (const bundle of [first, second]) index.add(bundle);
  t.deepEqual([index.edit(first, add('a')), index.edit(second, add('a'))], [true, false]);
  index.remove(first);
  t.true(index.edit(second, add('a')));
  t.deepEqual(index.match('ab'), [[second]]);
});

test('the copies of a large value for bundles are limited, but other batches are not', (t) => {
  const large = { rev: 1, key: 'a', value: Buffer.alloc(1 << 20) };
  const plain = { prefix: 'a', after: 0, changes: [large] };
  const copy = { ...plain, confirms: [1, 0] as const };
  const other = { ...copy, changes: [{ ...large, rev: 2 }] };
  const kept = limitCopies([...Array<typeof copy>(100).fill(copy), plain, other]);
  t.deepEqual(
    [copy, plain, other].map((batch) => kept.filter((it) => it === batch).length),
    [16, 1, 1],
  );
});

test('changes returns only the listed keys and prefixes, within its prefix', (t) => {
  const machine = enableVersion(createMemoryStateMachine(), 9);
  apply(
    machine,
    txn(
      [],
      ['a', 'ab', 'bä', 'c'].map((key) => put(key, 0)),
    ),
  );
  const list = (args: object) => read(machine, { op: 'changes', since: 0, ...args });
  const [a, b] = [
    { rev: 1, key: 'a', value: 0 },
    { rev: 3, key: 'bä', value: 0 },
  ];
  t.deepEqual(list({ keys: ['a'], prefixes: ['b'] })['changes'], [{ ...a, continues: true }, b]);
  t.deepEqual(list({ prefix: 'a', keys: ['a', 'c'] })['changes'], [a]);
  t.deepEqual(list({ keys: [] })['changes'], []);
  for (const keys of ['a', [1], Array(5001).fill('a')])
    t.like(list({ keys }), { code: 'BAD_REQUEST' });
});
