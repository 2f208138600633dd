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
