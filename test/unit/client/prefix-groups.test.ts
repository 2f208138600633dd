import test from 'ava';
import {
  PrefixGroups,
  SEPARATE_PREFIXES_MAX,
} from '../../../lib/client/features/watch/prefix-groups.ts';
import type { RevisionRange } from '../../../lib/client/features/watch/revision-range.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { sequence } from '../../support/channels.ts';

const USERS = sequence(SEPARATE_PREFIXES_MAX + 20).map((i) => `user/${i}`);

function setUp(prefixes: readonly string[], onRange = (_: string, __: RevisionRange) => {}) {
  const topics = new Set<string>();
  const groups = new PrefixGroups(
    { subscribe: (it) => topics.add(it), unsubscribe: (it) => topics.delete(it) },
    onRange,
  );
  for (const prefix of prefixes) groups.add(prefix);
  return { groups, topics };
}

test('many similar prefixes share a subscription until few are left', (t) => {
  const { groups, topics } = setUp(['', 'uploads/', 'user/', ...USERS]);
  t.deepEqual([...topics], ['', 'uploads/', 'user/']);
  for (const prefix of ['user/', ...USERS.slice(1)]) groups.remove(prefix);
  t.deepEqual([...topics], ['', 'uploads/', 'user/0']);
});

test('the start of a group never ends inside a character', (t) => {
  const { topics } = setUp(USERS.map((_, i) => `a${String.fromCodePoint(0x1f600 + i)}`));
  t.deepEqual([...topics], ['a']);
});

for (const hasFaults of [false, true]) {
  const claim = hasFaults ? 'are true although events are lost or repeated' : 'leave no gap';
  test(`the ranges of a group's prefixes ${claim}`, (t) => {
    const prng = new Prng(1);
    const log = sequence(300, 1).map((rev) => ({
      rev,
      key: `user/${prng.integer(0, 200)}`,
      value: 0,
    }));
    const known = new Map<string, number>();
    const wrong: string[] = [];
    const { groups } = setUp(USERS, (prefix, { after, upTo, changes, ends }) => {
      const expected = log.slice(after, upTo).filter(({ key }) => key.startsWith(prefix));
      const isTrue =
        JSON.stringify(changes) === JSON.stringify(expected) && `${ends}` === `${upTo}`;
      if (!isTrue || (!hasFaults && after > (known.get(prefix) ?? 0)))
        wrong.push(`${prefix} at ${upTo}`);
      known.set(prefix, upTo);
    });
    const publish = (after: number, upTo: number) =>
      groups.divide({
        prefix: 'user/',
        range: { after, upTo, changes: log.slice(after, upTo), ends: [upTo], bytes: 1 },
      });
    for (let rev = 0; rev < log.length; rev += 3) {
      const absent = hasFaults ? prng.some(USERS, 20) : [];
      for (const prefix of absent) groups.remove(prefix);
      if (!hasFaults || prng.happens(0.9)) publish(rev, rev + 3);
      for (const prefix of absent) groups.add(prefix);
      if (hasFaults && rev > 9 && prng.happens(0.1)) publish(rev - 9, rev - 3);
      if (prng.happens(0.1)) publish(rev + 3, rev + 3);
    }
    t.deepEqual(wrong, []);
    t.is(known.size, USERS.length);
  });
}
