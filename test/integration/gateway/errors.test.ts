import test from 'ava';
import { clientErrorReply } from '../../../lib/client/common/error.ts';
import { HttpError } from '../../../lib/gateway/errors.ts';

test('only an unknown outcome warns the caller against a retry', (t) => {
  for (const code of ['TIMEOUT', 'UNREACHABLE', 'LEADERSHIP_LOST'] as const) {
    const describe = (outcome: 'unknown' | 'rejected') =>
      new HttpError(clientErrorReply(code, 'no reply', outcome)).reply.message;
    t.regex(describe('unknown'), /Retry only if the request is safe to repeat$/);
    t.notRegex(describe('rejected'), /safe to repeat/);
  }
});
