import test from 'ava';
import { formatVersionError } from '../../../lib/protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Request } from '../../../lib/protocol/client/request.ts';
import type { Member } from '../../../lib/raft/types.ts';
import { classifyRequest } from '../../../lib/server/admission/validate.ts';
import { idleOutput } from '../../support/idle-output.ts';

/** Returns the reply to a request that needs `since`, if the members last reported these versions. */
function replyWith(since: number, reported: readonly (number | undefined)[]) {
  const { status } = idleOutput();
  const members = reported.map(
    (version, i) => ({ id: i + 1, incarnation: version ? 7 : null, version }) as Member,
  );
  const check = (_: Request, it: number) =>
    it < since ? errorReply('BAD_REQUEST', formatVersionError('a queue', since, it)) : null;
  return classifyRequest({ op: 'queue.info' } as Request, { route: () => 'read', check } as never, {
    ...status,
    configuration: { ...status.configuration, members },
  }) as ErrorReply;
}

test('a request is retried while the leader is about to enable its version', (t) => {
  for (const reported of [
    [11, 11, undefined],
    [11, 11, 11],
    [3, 3, 3],
  ]) {
    const reply = replyWith(5, reported);
    t.like(reply, { code: 'NOT_READY', requiresVersion: 5 });
    t.regex(reply?.message ?? '', /^a queue requires cluster version 5, .* retry shortly$/);
  }
  t.like(replyWith(11, [11, 11, undefined]), { code: 'NOT_READY', requiresVersion: 11 });
});

test('a request is rejected with the name of the member that holds its version back', (t) => {
  const reply = replyWith(11, [11, 10, undefined]);
  t.is(reply?.code, 'BAD_REQUEST');
  t.regex(reply?.message ?? '', /Node 2 supports at most version 10; upgrade it/);
});
