import test from 'ava';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { Configuration } from '../../../lib/raft/types.ts';
import { type DigestVerdict, judgeDigests } from '../../../lib/server/requests/digest-verdict.ts';
import { createMember } from '../../../lib/sim/identity.ts';

/**
 * Judges the node `self`.
 * @param states for each node from 1, a letter for its state at each entry from 0, or `.` if it has no digest there.
 */
function judge(
  self: number,
  states: readonly string[],
  roles: Partial<Configuration> = {},
): DigestVerdict {
  const members = states.map((_, i) => createMember(i + 1));
  const configuration = { ...bootstrapConfiguration(members), ...roles };
  const toSums = (letters: string) =>
    new Map([...letters].flatMap((it, index) => (it === '.' ? [] : [[index, it.charCodeAt(0)]])));
  const reports = new Map(states.map((letters, i) => [i + 1, toSums(letters)]));
  const own = toSums(states[self - 1] ?? '');
  reports.delete(self);
  return judgeDigests({ id: self, configuration }, own, reports);
}

const judgeAll = (states: readonly string[], roles?: Partial<Configuration>): readonly string[] =>
  states.map((_, i) => judge(i + 1, states, roles).kind);

test('only the node that differs from an agreeing majority is outvoted', (t) => {
  t.deepEqual(judge(3, ['abc', 'ab', 'axy']), { kind: 'outvoted', index: 1, nodes: [1, 2] });
  t.deepEqual(judgeAll(['ab', 'ab', 'ax']), ['undisputed', 'undisputed', 'outvoted']);
});

test('without an agreeing majority, a difference is only disputed', (t) => {
  t.deepEqual(judgeAll(['a', 'b']), ['disputed', 'disputed']);
  t.deepEqual(judgeAll(['a', 'b', 'c']), ['disputed', 'disputed', 'disputed']);
  t.deepEqual(new Set(judgeAll(['a', 'a', 'b', 'b'])), new Set(['disputed']));
  t.is(judge(1, ['x', 'a', 'a', '', '']).kind, 'disputed');
});

test('a node that lags behind the difference settles nothing', (t) => {
  t.deepEqual(judgeAll(['ab', 'ax', 'a']), ['disputed', 'disputed', 'undisputed']);
});

test('a node whose state is right again is not outvoted', (t) => {
  t.is(judge(3, ['abc', 'abc', 'axc']).kind, 'undisputed');
});

test('learners can be outvoted by several voters, but outvote nobody', (t) => {
  t.is(judge(3, ['a', 'a', 'x'], { voters: [1, 2], learners: [3] }).kind, 'outvoted');
  t.deepEqual(judgeAll(['x', 'a', 'a'], { voters: [1], learners: [2, 3] }), [
    'undisputed',
    'disputed',
    'disputed',
  ]);
});

test('during a change of voters, both sets must have an agreeing majority', (t) => {
  const roles = { voters: [1, 2, 3], outgoing: [3, 4, 5] };
  t.is(judge(3, ['a', 'a', 'x', 'a', ''], roles).kind, 'disputed');
  t.is(judge(3, ['a', 'a', 'x', 'a', 'a'], roles).kind, 'outvoted');
});

test('two of three nodes are never outvoted, although they compare at different entries', (t) => {
  const histories = ['aa', 'ab', 'ba', 'bb'];
  let outvotedCount = 0;
  for (const states of histories.flatMap((a) =>
    histories.flatMap((b) => histories.map((c) => [a, b, c])),
  )) {
    const early = states.map((letters) => letters.slice(0, 1));
    const outvoted = [1, 2, 3].filter((id) =>
      [early, states].some((it) => judge(id, it).kind === 'outvoted'),
    );
    t.true(outvoted.length <= 1, `${states}`);
    outvotedCount += outvoted.length;
  }
  t.true(outvotedCount > 0);
});
