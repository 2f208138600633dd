import test from 'ava';
import type { WatchItem } from '../../../lib/client/client.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { type EntryKind, makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Configuration, Index } from '../../../lib/raft/types.ts';
import { FullChanges } from '../../sim/checkers/changes.ts';
import { HashedLog, type ObservedNode } from '../../sim/checkers/hashed-log.ts';
import { checkChangeComplete } from '../../sim/checkers/members.ts';
import { WatchChecker } from '../../sim/checkers/watches.ts';
import { createNode } from '../../unit/raft/builders.ts';

const INITIAL = votersOnly([1, 2, 3]);
const JOINT: Configuration = { ...votersOnly([1, 2]), outgoing: [1, 2, 3] };
const FINAL = votersOnly([1, 2]);

/** Six entries of term 1. Entries 2 and 3 change the voters, and the others are no-ops. */
const LOG = new HashedLog(
  INITIAL,
  [null, JOINT, FINAL, null, null, null].map((configuration, i) => {
    const kind: EntryKind = configuration ? 'config' : 'noop';
    const payload = configuration ? encodeConfiguration(configuration) : new Uint8Array();
    return makeEntry(i + 1, 1, kind, payload);
  }),
);
const NODE: ObservedNode = {
  id: 1,
  log: LOG,
  disk: { hard: { term: 1, vote: null }, log: LOG },
};

const COMPLETIONS: readonly [
  condition: string,
  index: Index,
  base: Index,
  commit: Index,
  isComplete: boolean,
][] = [
  ['at the entry that leaves the joint configuration', 3, 0, 6, true],
  ['at index 0 if the initial configuration already matches', 0, 0, 6, true],
  ['at an entry that is not a configuration', 5, 0, 6, false],
  ['at a joint configuration', 2, 0, 6, false],
  ['before it is committed', 3, 0, 2, false],
  ['at the last index of the snapshot that precedes the log', 5, 5, 6, true],
  ['after the last index of the snapshot', 6, 5, 6, false],
  ['at the last index of a snapshot with a joint configuration', 2, 2, 6, false],
];

for (const [condition, index, base, commit, isComplete] of COMPLETIONS) {
  test(`a membership change is ${isComplete ? '' : 'not '}complete ${condition}`, (t) => {
    const state = createNode(1, { log: '1 1 1 1 1 1', applied: commit });
    if (base > 0) state.log.compact(base);
    const check = (): void => checkChangeComplete(NODE, index, state);
    if (isComplete) t.notThrows(check);
    else t.throws(check, { message: /membership change at index \d as complete/ });
  });
}

/** Parses changes such as `a=1 b=2 a-`, and numbers them from rev 1. */
function parseChanges(text: string): FullChanges {
  const changes = new FullChanges();
  const all = text.split(' ').map((word, i) => ({ rev: i + 1, ...parseChange(word) }));
  changes.addApplied([{ index: 1, reply: null, changes: all }]);
  return changes;
}

function parseChange(word: string): { key: string; value: Uint8Array | null } {
  const [key = '', value] = word.split(/[=-]/);
  return { key, value: value ? pack(value) : null };
}

const CHANGES = 'a=1 b=2 a=3 b- a=5 ab=6';

/**
 * Parses watch items. `3a=3` is a change at rev 3; `[4` and `]4` start and end a reread at rev 4.
 */
function parseItems(delivered: string): WatchItem[] {
  return delivered.split(' ').map((word) => {
    const [, mark, rev = '', key = '', value] = /^([[\]]?)(\d+)(\w*)[=-]?(\w*)$/.exec(word) ?? [];
    if (mark) return { reread: mark === '[' ? 'begin' : 'end', rev: Number(rev), oldest: 0 };
    if (value === '') return { rev: Number(rev), key, deleted: true };
    return { rev: Number(rev), key, value };
  });
}

function checkItems(prefix: string, delivered: string): WatchChecker {
  const checker = new WatchChecker(parseChanges(CHANGES), prefix, 'it', 0);
  for (const item of parseItems(delivered)) checker.checkItem(item);
  return checker;
}

const accepts = test.macro({
  exec: (t, prefix: string, delivered: string) => t.is(checkItems(prefix, delivered).missing, null),
  title: (_, prefix: string, delivered: string) =>
    `the watch checker accepts ${delivered} for prefix "${prefix}"`,
});

test(accepts, '', '1a=1 2b=2 3a=3 4b- 5a=5 6ab=6');
test(accepts, 'b', '2b=2 4b-');
test(accepts, 'ab', '6ab=6');
test(accepts, 'a', '1a=1 [4 3a=3 ]4 5a=5 6ab=6');
test('a reread may omit a key that is written after its rev', accepts, 'a', '[4 ]4 5a=5 6ab=6');

const rejects = test.macro({
  exec(t, prefix: string, delivered: string, message: RegExp) {
    t.throws(() => checkItems(prefix, delivered), { message });
  },
  title: (_, prefix: string, delivered: string) =>
    `the watch checker rejects ${delivered} for prefix "${prefix}"`,
});

test(rejects, '', '1a=1 3a=3', /delivered rev 3 after rev 1, expected rev 2/);
test(rejects, '', '1a=1 1a=1', /delivered rev 1 after rev 1/);
test(rejects, 'a', '3a=3 1a=1', /delivered rev 3 after rev 0/);
test(rejects, 'b', '2b=3', /delivered rev 2/);
test(rejects, 'b', '2b=2 4b=2', /delivered rev 4/);
test(
  rejects,
  'a',
  '1a=1 3a=3 5a=5 6ab=6 7a=7',
  /delivered rev 7 after rev 6, expected rev undefined/,
);
test(rejects, 'a', '1a=1 3a=3 5a=5 [4', /older than the last rev it delivered/);
test(rejects, 'a', '[4 5a=5', /read rev 5 in the state at rev 4/);
test(rejects, 'a', '[5 3a=3 ]5', /read a at outdated rev 3/);
test(rejects, 'a', '[6 6ab=6 ]6', /did not read a/);

test('the watch checker reports what a watch has not delivered yet', (t) => {
  t.regex(checkItems('a', '1a=1').missing ?? '', /has not delivered rev 3/);
  t.regex(checkItems('a', '[4').missing ?? '', /has not finished rereading/);
});

test('applying different changes at the same rev is a violation', (t) => {
  const changes = parseChanges('a=1');
  const other = { rev: 1, key: 'a', value: pack('2') };
  t.throws(() => changes.addApplied([{ index: 1, reply: null, changes: [other] }]), {
    message: /different changes at rev 1/,
  });
});
