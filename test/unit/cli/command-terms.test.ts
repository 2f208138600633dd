import test from 'ava';
import { toCommandTerms } from '../../../lib/cli/format/command-terms.ts';
import { withoutTimeoutAdvice } from '../../../lib/client/common/request.ts';

test('a command replaces the options of the library in an error with its own', (t) => {
  t.is(
    toCommandTerms('publish less at once, or raise maxBytes'),
    'publish less at once, or raise the limit with raftmq queues QUEUE --max-bytes BYTES',
  );
  t.regex(
    toCommandTerms('or raise keepCompleted and maxBytes'),
    /--keep-completed and --max-bytes$/,
  );
  t.is(toCommandTerms('which exceeds requestBytesMax (16)'), 'which exceeds the limit of 16 bytes');
  t.is(toCommandTerms('the key "maxBytes" is too long'), 'the key "maxBytes" is too long');
});

test('a command without --timeout omits the advice to raise the timeout', (t) => {
  const message = 'check that it is running, or raise the timeout (UNREACHABLE, rejected)';
  t.is(withoutTimeoutAdvice(message), 'check that it is running (UNREACHABLE, rejected)');
});
