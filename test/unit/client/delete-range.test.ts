import test from 'ava';
import { deleteInParts } from '../../../lib/client/calls/delete-range.ts';
import { RaftmqError } from '../../../lib/client/common/error.ts';
import type { Arguments, Result } from '../../../lib/client/common/request.ts';
import type { KvStateMachine } from '../../../lib/kv/state-machine.ts';
import { type ErrorReply, errorReply } from '../../../lib/protocol/client/request.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion4,
  put,
  read,
} from '../kv/state-machine-fixture.ts';

function fill(machine: KvStateMachine, prefix: string, count: number): void {
  apply(machine, ...Array.from({ length: count }, (_, n) => put(`${prefix}${n}`, n)));
}

/** Deletes 2,500 keys. `beforePart` runs between the read and the write of each part. */
function deleteKeys(beforePart: (machine: KvStateMachine, part: number) => void) {
  const machine = enableVersion4(createMemoryStateMachine());
  fill(machine, 'a/', 2500);
  let parts = 0;
  const request = async (op: string, args: Arguments): Promise<Result> => {
    if (op === 'range') return read(machine, { op, ...args }) as Result;
    beforePart(machine, parts++);
    const reply = apply(machine, { op, ...args })[0] as Result;
    if (reply['ok'] === false) throw new RaftmqError(op, reply as ErrorReply);
    return reply;
  };
  return deleteInParts(request, { prefix: 'a/' });
}

test('a deletion in parts continues when a part has grown too large since it was read', async (t) => {
  const result = await deleteKeys((machine, part) => part === 0 && fill(machine, 'a/x', 9001));
  t.like(result, { deleted: 11_501 });
});

test('a deletion in parts ends although a writer keeps appending keys', async (t) => {
  const result = await deleteKeys((machine, part) => {
    t.true(part < 3);
    fill(machine, `a/x${part}/`, 1500);
  });
  t.like(result, { deleted: 4000 });
});

test('a deletion in parts reports the outcome rejected only if it has deleted nothing', async (t) => {
  const failAt = (failing: number) =>
    t.throwsAsync(
      deleteKeys((_, part) => {
        if (part === failing) throw new RaftmqError('delete.range', errorReply('BUSY', 'busy'));
      }),
    );
  t.like(await failAt(0), { code: 'BUSY', outcome: 'rejected' });
  const error = await failAt(2);
  t.like(error, { code: 'BUSY', outcome: 'unknown' });
  t.regex(error.message, /at least 2000 keys were deleted; repeat the call/);
});
