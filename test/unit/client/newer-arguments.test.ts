import test from 'ava';
import { clientErrorReply } from '../../../lib/client/common/error.ts';
import { explainNewerArgument } from '../../../lib/client/compat/newer-arguments.ts';

test('an argument that an older node does not know gets its cluster version in the error', (t) => {
  const explain = (op: string, name: string) => {
    const message = `unknown argument "${name}"; valid arguments are queue, values`;
    return explainNewerArgument(op, clientErrorReply('BAD_REQUEST', message, 'rejected')).message;
  };
  t.regex(explain('txn', 'key'), /key needs cluster version 7; upgrade every node/);
  t.regex(explain('queue.configure', 'redeliver'), /redeliver needs cluster version 8/);
  t.notRegex(explain('queue.configure', 'misspelled'), /cluster version/);
});

test('the errors of release 0.7.0 for results and completed jobs name cluster version 9', (t) => {
  for (const [op, code, message, isNewer] of [
    ['queue.result', 'UNKNOWN_OP', 'unknown operation queue.result', true],
    ['queue.jobs', 'BAD_REQUEST', 'state must be one of ready, delayed, running, dead', true],
    ['queue.jobs', 'BAD_REQUEST', 'reverse applies only to the state dead; omit it', true],
    [
      'queue.jobs',
      'BAD_REQUEST',
      'state must be one of ready, delayed, running, dead, completed',
      false,
    ],
    ['queue.reslt', 'UNKNOWN_OP', 'unknown operation queue.reslt', false],
  ] as const) {
    const explained = explainNewerArgument(op, clientErrorReply(code, message, 'rejected'));
    t.is(explained.message.includes('needs cluster version 9'), isNewer, message);
  }
});
