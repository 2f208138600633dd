import test from 'ava';
import { SenderOrder } from '../../../lib/client/features/channels/sender-order.ts';

const READY_FOR_MS = 1000;
type Event = [number: number, count: number, moved?: number];

const CASES: [title: string, events: Event[], skip: number, isGap: boolean][] = [
  ['the first event of a sender that is older than the subscription', [[70, 2]], 0, false],
  [
    'the next event',
    [
      [0, 2],
      [2, 1],
    ],
    0,
    false,
  ],
  [
    'a move without a loss',
    [
      [0, 2],
      [2, 1, 5],
    ],
    0,
    false,
  ],
  [
    'a move that overtakes a message',
    [
      [0, 2],
      [3, 1, 5],
    ],
    0,
    true,
  ],
  [
    'the overtaken message',
    [
      [0, 2],
      [3, 1, 5],
      [2, 1],
    ],
    1,
    false,
  ],
  [
    'a batch that is resent with further messages',
    [
      [0, 2],
      [0, 5, 5],
    ],
    2,
    false,
  ],
  [
    'a duplicate from a node that was frozen',
    [
      [0, 2, 5],
      [2, 1],
      [0, 2],
    ],
    2,
    false,
  ],
  ['a move of an unknown sender, whose last message is missing', [[4, 1, READY_FOR_MS]], 0, true],
  ['a move of an unknown sender that was idle since before', [[4, 1, READY_FOR_MS + 1]], 0, false],
  [
    'numbers that a sender has skipped',
    [
      [0, 1],
      [9, 1],
    ],
    0,
    false,
  ],
  [
    'a skipped number that arrives after all',
    [
      [0, 1],
      [9, 1],
      [1, 1],
    ],
    1,
    true,
  ],
];

for (const [title, events, skip, isGap] of CASES) {
  test(`SenderOrder judges ${title}`, (t) => {
    const order = new SenderOrder();
    const verdicts = events.map(([number, count, moved = null]) =>
      order.judge({ sender: 1, number, moved }, count, READY_FOR_MS),
    );
    t.deepEqual(verdicts.at(-1), { skip, isGap });
  });
}

test('SenderOrder keeps senders apart, and delivers everything that has no number', (t) => {
  const order = new SenderOrder();
  for (const sender of [1, 2, null, null]) {
    const numbering = { sender, number: sender && 0, moved: null };
    t.deepEqual(order.judge(numbering, 1, 0), { skip: 0, isGap: false });
  }
});
