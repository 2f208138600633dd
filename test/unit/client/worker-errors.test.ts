import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { clientError } from '../../../lib/client/common/request.ts';
import type { FeatureEnvironment } from '../../../lib/client/features/leases/environment.ts';
import {
  type ErrorHandler,
  ErrorReporter,
} from '../../../lib/client/features/queues/error-reporter.ts';
import { describeReason } from '../../../lib/client/features/queues/reason.ts';
import type { Job } from '../../../lib/client/features/queues/types.ts';
import { StallReporter } from '../../../lib/client/time/stalls.ts';
import { manualClock } from '../../support/manual-clock.ts';

const JOB = { id: 7, attempt: 2 } as Job;

function createReporter(onError: ErrorHandler | null, queue = 'q') {
  const [clock, printed] = [manualClock(), [] as string[]];
  const stalls = new StallReporter({
    clock,
    warn: (text) => printed.push(text),
    printError: (text) => printed.push(text),
    raise: ({ message }) => printed.push(message),
  });
  const environment = { clock, stalls } as unknown as FeatureEnvironment;
  return { clock, printed, reporter: new ErrorReporter(environment, queue, onError) };
}

test('a worker without onError prints ten errors per interval as text, and counts the rest', (t) => {
  const { clock, printed, reporter } = createReporter(null);
  for (let i = 0; i < 1000; i += 1) reporter.onAttemptFailed('bad\u001b[2J', { ...JOB });
  clock.advance(10_000);
  reporter.onAttemptFailed('later', JOB);
  t.is(printed.length, 12);
  t.is(printed[0], 'raftmq: job 7 of the queue q failed on attempt 2: bad\\u001b[2J');
  t.regex(printed[10] ?? '', /990 more errors/);
});

test('a suspect is printed even when other errors are only counted', (t) => {
  const { printed, reporter } = createReporter(null);
  for (let i = 0; i < 20; i += 1) reporter.onAttemptFailed('bad', { ...JOB });
  reporter.onSuspect(JOB, 3);
  t.regex(printed[10] ?? '', /^raftmq: starting job 7 of the queue q, .* crashed 3 times/);
});

test('a worker escapes the invisible characters of a name in all that it prints', (t) => {
  const { clock, printed, reporter } = createReporter(null, 'a\u202e\u2028');
  for (let i = 0; i < 11; i += 1) reporter.onAttemptFailed('bad', { ...JOB });
  reporter.onSuspect(JOB, 2);
  reporter.onStopped('denied', () => false);
  const stall = reporter.track('work', 'the worker of a\u202e\u2028');
  for (const _ of [1, 2]) {
    stall.onFailure(clientError('queue.take', 'TIMEOUT', 'no reply'));
    clock.advance(10_000);
  }
  t.is(printed.filter((text) => text.includes('a\\u202e\\u2028')).length, 14);
});

test('an onError that fails is printed with the original error', async (t) => {
  const { printed, reporter } = createReporter(() => Promise.reject('the logger is down'));
  reporter.onAttemptFailed(new Error('original'), JOB);
  await setImmediate();
  t.deepEqual(printed, [
    'raftmq: onError of the queue q failed for the error "original": the logger is down',
  ]);
});

test('a reason keeps the code, the cause and a frame, however long the message is', (t) => {
  const error = Object.assign(new Error('é'.repeat(5000), { cause: new Error('the root') }), {
    code: 'E_LONG',
  });
  error.stack = `Error: ${error.message}\n    at handler (app.js:1:1)`;
  Object.assign(error.cause as Error, { cause: error });
  const reason = describeReason(error);
  t.true(Buffer.byteLength(reason) <= 1024);
  t.regex(reason, /^E_LONG: é+\ncaused by: the root\n {2}at handler \(app.js:1:1\)$/);
});
