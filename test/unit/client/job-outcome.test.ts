import test from 'ava';
import { clientError } from '../../../lib/client/common/request.ts';
import {
  type Circumstances,
  decideSettlement,
  type Outcome,
} from '../../../lib/client/features/queues/outcome.ts';
import { describeReason, withoutStack } from '../../../lib/client/features/queues/reason.ts';
import { findSpaceError } from '../../../lib/client/features/queues/space-errors.ts';

const FULL = withoutStack(clientError('put', 'QUEUE_FULL', 'full'));
const RETURNED: Outcome = { kind: 'returned' };
const THREW: Outcome = { kind: 'threw', reason: 'thrown' };
const THREW_FULL: Outcome = { kind: 'threw', reason: FULL };
const RETRIED: Outcome = { kind: 'retried', delay: 7 };
const INTERRUPTED: Outcome = { kind: 'interrupted', reason: 'pipe' };

const DIMENSIONS = {
  outcome: {
    returned: RETURNED,
    threw: THREW,
    threwFull: THREW_FULL,
    retried: RETRIED,
    interrupted: INTERRUPTED,
  },
  abort: ['none', 'timeout', 'shutdown', 'lost'],
  signal: ['read', 'unread'],
  rejection: { none: null, other: { reason: 'rejected' }, full: { reason: FULL } },
} as const;

/**
 * The first row that matches applies. Its pattern names the outcome, the abort, the use of the signal and
 * the rejected settlement. The other columns are the settlements with several attempts and with one.
 * The cluster makes a job with one attempt a dead letter after `retry` and `leave`.
 */
const RULES: readonly (readonly [pattern: string, several: string, one?: string])[] = [
  ['interrupted * * *', 'unused', 'dead pipe'],
  ['retried * * full', 'unused 7, slow down', 'dead full, slow down'],
  ['retried * * *', 'retry 7'],
  ['returned none * none', 'ack'],
  ['returned * unread none', 'ack'],
  ['* shutdown * full', 'unused', 'dead full'],
  ['threwFull shutdown * *', 'unused', 'dead full'],
  ['* shutdown * *', 'leave', 'dead shutdown'],
  ['* * * full', 'unused, report, slow down', 'dead full, report, slow down'],
  ['threwFull * * *', 'unused, report, slow down', 'dead full, report, slow down'],
  ['* lost read *', 'leave, report'],
  ['threw * * *', 'retry thrown, report'],
  ['returned timeout read *', 'retry timeout, report'],
  ['returned * * other', 'retry rejected, report'],
];

const COMBINATIONS = Object.entries(DIMENSIONS.outcome).flatMap(([ending, outcome]) =>
  DIMENSIONS.abort.flatMap((cause) =>
    DIMENSIONS.signal.flatMap((signal) =>
      Object.entries(DIMENSIONS.rejection).map(([rejected, rejection]) => {
        const abort = cause === 'none' ? null : { cause, reason: cause };
        const circumstances = { abort, hasReadSignal: signal === 'read', rejection };
        return { words: [ending, cause, signal, rejected], outcome, circumstances };
      }),
    ),
  ),
);

function describeSettlement(outcome: Outcome, circumstances: Circumstances): string {
  const { action, failure, spaceError } = decideSettlement(outcome, circumstances);
  const words = typeof action === 'string' ? [action] : [action.as, action.reason, action.delay];
  const parts = [words.filter(Boolean).join(' '), failure && 'report', spaceError && 'slow down'];
  return parts.filter(Boolean).join(', ').replace(describeReason(FULL), 'full');
}

test('every combination of outcome and circumstances is settled as the table says', (t) => {
  const unusedRules = new Set<unknown>(RULES);
  for (const { words, outcome, circumstances } of COMBINATIONS) {
    const rule = RULES.find(([pattern]) =>
      pattern.split(' ').every((word, i) => word === '*' || word === words[i]),
    );
    unusedRules.delete(rule);
    const [, several, one = several] = rule ?? [];
    const actual = [1, 2, 5].map((maxAttempts) =>
      describeSettlement(outcome, { ...circumstances, maxAttempts, redeliver: false }),
    );
    t.deepEqual(actual, [one, several, several], words.join(' '));
    const redelivered = { ...circumstances, maxAttempts: 1, redeliver: true };
    t.is(describeSettlement(outcome, redelivered), `${several}`, words.join(' '));
    t.notRegex(String(actual[0]), /unused/, 'a job with one attempt never gets it back');
  }
  t.deepEqual([...unusedRules], []);
});

test('a handler that throws undefined has failed', (t) => {
  const usual = {
    abort: null,
    hasReadSignal: false,
    rejection: null,
    maxAttempts: 2,
    redeliver: false,
  };
  t.is(describeSettlement({ kind: 'threw', reason: undefined }, usual), 'retry undefined, report');
});

test('only an error of raftmq shows a lack of space, whichever copy has made it', (t) => {
  for (const code of ['QUEUE_FULL', 'NO_SPACE']) {
    const foreign = Object.assign(new Error('full'), { code });
    const copy = Object.assign(new Error('full'), { code, name: 'RaftmqError' });
    t.is(findSpaceError(foreign), null);
    t.is<unknown, unknown>(findSpaceError(copy), copy);
    t.is<unknown, unknown>(findSpaceError(Object.assign(foreign, { cause: copy })), copy);
  }
});
