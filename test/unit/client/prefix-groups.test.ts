import test from 'ava';
import {
  PrefixGroups,
  SEPARATE_PREFIXES_MAX,
} from '../../../lib/client/features/watch/prefix-groups.ts';
import { selectorKind } from '../../../lib/protocol/selectors.ts';
import { sequence } from '../../support/channels.ts';

const USERS = sequence(SEPARATE_PREFIXES_MAX + 20).map((i) => `user/${i}`);

function setUp(prefixes: readonly string[]) {
  const topics = new Set<string>();
  let random = 0;
  const context = { random: () => (random += 2 ** -40), defer: () => {}, send: () => {} };
  const groups = new PrefixGroups(
    { subscribe: (it) => topics.add(it), unsubscribe: (it) => topics.delete(it) },
    () => {},
    context,
  );
  for (const prefix of prefixes) groups.add(prefix);
  return { groups, topics };
}

test('many similar prefixes share a subscription until few are left', (t) => {
  const { groups, topics } = setUp(['', 'uploads/', 'user/', ...USERS]);
  t.deepEqual([...topics].map(selectorKind), ['prefix', 'prefix', 'bundle']);
  for (const prefix of ['user/', ...USERS.slice(1)]) groups.remove(prefix);
  t.deepEqual([...topics], ['', 'uploads/', 'user/0']);
});

test('prefixes that share only a part of a character form a group with their common start', (t) => {
  const { groups, topics } = setUp(USERS.map((_, i) => `a${String.fromCodePoint(0x1f600 + i)}`));
  groups.add('ab');
  t.deepEqual([...topics].map(selectorKind), ['bundle']);
});
