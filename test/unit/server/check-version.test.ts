import test from 'ava';
import { formatVersionError } from '../../../lib/protocol/client/operations.ts';
import { errorReply } from '../../../lib/protocol/client/request.ts';
import type { Member } from '../../../lib/raft/types.ts';
import { checkVersion } from '../../../lib/server/compat/check-version.ts';
import { idleOutput } from '../../support/idle-output.ts';

/** Returns the reply to a request for version 4, if only these of nodes 1 to 3 have reported it. */
function replyWith(reported: readonly number[]) {
  const { status } = idleOutput();
  const members = [1, 2, 3].map(
    (id) => ({ id, ...(reported.includes(id) && { version: 4 }) }) as Member,
  );
  return checkVersion({ ...status, configuration: { ...status.configuration, members } }, (it) =>
    it < 4 ? errorReply('BAD_REQUEST', formatVersionError('a queue', 4, it)) : null,
  );
}

test('a version error says to start the members that have not reported their version', (t) => {
  t.like(replyWith([1]), { code: 'NOT_READY', requiresVersion: 4 });
  const { message = '' } = replyWith([1]) ?? {};
  t.regex(message, /^a queue requires cluster version 4, .* nodes 2, 3 have not done; start them/);
  t.notRegex(message, /retry|release/);
  t.regex(replyWith([1, 2])?.message ?? '', /node 3 has not done; start it/);
  t.regex(replyWith([1, 2, 3])?.message ?? '', /version 1\. All nodes support it; retry shortly$/);
});
