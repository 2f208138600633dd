import test from 'ava';
import { PublisherChoice } from '../../../lib/client/features/watch/publisher-choice.ts';

const address = (id: number) => ({ id, events: `tcp://127.0.0.1:700${id}` });
const KNOWN = [1, 2, 3].map(address);

function createChoice(nearIds: number[], seedIds: number[] = [], random = 0) {
  const measured: number[] = [];
  const choice = new PublisherChoice(() => random, {
    listNearest: (exceptId) =>
      nearIds.filter((id) => id !== exceptId).map((id) => ({ id, isHome: seedIds.includes(id) })),
    measure: (id) => void measured.push(id),
  });
  return { choice, measured };
}

test('watches spread over the nearest nodes, and prefer the only seed among them', (t) => {
  const pickAll = (nearIds: number[], seedIds: number[]) =>
    [0, 0.99].map((it) => createChoice(nearIds, seedIds, it).choice.pick(KNOWN, null, false)?.id);
  t.deepEqual(pickAll([1, 2], [3]), [1, 2]);
  t.deepEqual(pickAll([1, 2, 3], [2]), [2, 2]);
  t.deepEqual(pickAll([], []), [1, 3]);
});

test('watches try a far node only after an attempt has failed', (t) => {
  const { choice } = createChoice([1, 2]);
  t.is(choice.pick(KNOWN, address(2), false)?.id, 1);
  t.is(choice.pick(KNOWN, address(2), true)?.id, 3);
});

test('watches leave a far node, but ever more rarely if they have to return to it', (t) => {
  const { choice, measured } = createChoice([1]);
  const leftAt: number[] = [];
  for (let second = 1; second <= 49; second++) {
    if (!choice.shouldLeave(address(3), second * 1000)) continue;
    leftAt.push(second);
    choice.pick(KNOWN, address(3), false);
  }
  t.deepEqual(leftAt, [4, 11, 24, 49]);
  t.deepEqual(measured, Array(12).fill(3));
});
