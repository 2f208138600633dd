import test from 'ava';
import {
  type Abort,
  type Circumstances,
  decideSettlement,
  type Outcome,
} from '../../../lib/client/queues/outcome.ts';
import { withoutStack } from '../../../lib/client/queues/reason.ts';
import { findSpaceError } from '../../../lib/client/queues/shortage.ts';
import { clientError } from '../../../lib/client/request.ts';

const FULL = withoutStack(clientError('put', 'QUEUE_FULL', 'full'));
const RETURNED: Outcome = { kind: 'returned' };
const THREW: Outcome = { kind: 'threw', reason: 'thrown' };
const THREW_FULL: Outcome = { kind: 'threw', reason: FULL };
const RETRIED: Outcome = { kind: 'retried', delay: 7 };
const REJECTED = { rejection: { reason: 'rejected' } };
const REJECTED_FULL = { rejection: { reason: FULL } };

const ignored = (cause: Abort['cause']) => ({ abort: { cause, reason: cause } });
const noticed = (cause: Abort['cause']) => ({ ...ignored(cause), hasReadSignal: true });

/** The last column has the action with its reason or delay, and what else the worker does. */
const CASES: [string, Outcome, Partial<Circumstances>, string][] = [
  ['returns', RETURNED, {}, 'ack'],
  ['returns with a live signal', RETURNED, { hasReadSignal: true }, 'ack'],
  ['returns unaware of a shutdown', RETURNED, ignored('shutdown'), 'ack'],
  ['returns unaware of a lost lease', RETURNED, ignored('lost'), 'ack'],
  ['gives up at a shutdown', RETURNED, noticed('shutdown'), 'leave'],
  ['gives up for a lost lease', RETURNED, noticed('lost'), 'leave, report'],
  ['swallows a rejected ack', RETURNED, REJECTED, 'retry rejected, report'],
  ['swallows an ack without space', RETURNED, REJECTED_FULL, 'unused, report, slow down'],
  ['throws', THREW, {}, 'retry thrown, report'],
  ['throws nothing', { kind: 'threw', reason: undefined }, {}, 'retry undefined, report'],
  ['times out', THREW, noticed('timeout'), 'retry thrown, report'],
  ['throws at a shutdown', THREW, noticed('shutdown'), 'leave'],
  ['throws unaware of a shutdown', THREW, ignored('shutdown'), 'leave'],
  [
    'runs once and is shut down',
    THREW,
    { ...noticed('shutdown'), runsOnce: true },
    'dead shutdown',
  ],
  ['throws for a lost lease', THREW, noticed('lost'), 'leave, report'],
  ['throws unaware of a lost lease', THREW, ignored('lost'), 'retry thrown, report'],
  ['lacks space', THREW_FULL, {}, 'unused, report, slow down'],
  ['throws after an ack without space', THREW, REJECTED_FULL, 'unused, report, slow down'],
  ['lacks space at a shutdown', THREW_FULL, ignored('shutdown'), 'unused'],
  ['retries', RETRIED, {}, 'retry 7'],
  ['retries at a shutdown', RETRIED, noticed('shutdown'), 'retry 7'],
  ['retries after a rejected ack', RETRIED, REJECTED, 'retry 7'],
  ['retries after an ack without space', RETRIED, REJECTED_FULL, 'unused 7, slow down'],
];

for (const [title, outcome, circumstances, expected] of CASES) {
  test(`the settlement of a job whose handler ${title} is: ${expected}`, (t) => {
    const usual = { abort: null, hasReadSignal: false, rejection: null, runsOnce: false };
    const { action, failure, spaceError } = decideSettlement(outcome, {
      ...usual,
      ...circumstances,
    });
    const words = typeof action === 'string' ? [action] : [action.as, action.reason, action.delay];
    const parts = [words.filter(Boolean).join(' '), failure && 'report', spaceError && 'slow down'];
    t.is(parts.filter(Boolean).join(', '), expected);
  });
}

test('only an error of raftmq shows a lack of space, whichever copy has made it', (t) => {
  for (const code of ['QUEUE_FULL', 'NO_SPACE']) {
    const foreign = Object.assign(new Error('full'), { code });
    const copy = Object.assign(new Error('full'), { code, name: 'RaftmqError' });
    t.is(findSpaceError(foreign), null);
    t.is(findSpaceError(copy), copy);
    t.is(findSpaceError(Object.assign(foreign, { cause: copy })), copy);
  }
});
