import { RaftmqError } from '../common/error.ts';
import type * as Op from '../common/operations.ts';
import type { Arguments } from '../common/request.ts';
import type { SendRequest } from './pages.ts';

/** Every node deletes a part in one step, so a small part keeps other requests from waiting. */
const PART_KEYS = 1000;

/**
 * Deletes a range of any size with one write for each part. It starts at the end of the range, so
 * that a writer which keeps appending keys cannot prolong it.
 */
export async function deleteInParts(
  request: SendRequest,
  { all, ...range }: Arguments,
): Promise<Op.DeleteRangeResult> {
  // A node rejects a range without bounds unless it has `all`. A part would pass that check.
  const isIntended = all === true || Object.values(range).some(Boolean);
  let [rest, deleted] = [range, 0];
  try {
    for (;;) {
      const from = isIntended ? await findLastPart(request, rest) : null;
      const part = from === null ? rest : { ...rest, from };
      const result = await request('delete.range', { ...part, all }).catch(ignoreTooLarge);
      // Many keys have been added to this part since it was read.
      if (result === null) continue;
      deleted += Number(result['deleted']);
      if (from === null) return { ...(result as Op.DeleteRangeResult), deleted };
      rest = { ...rest, to: from };
    }
  } catch (reason) {
    throw reason instanceof RaftmqError && deleted > 0 ? partlyDeleted(reason, deleted) : reason;
  }
}

/** Returns the first key of the last part of a range, or null if the range is a single part. */
async function findLastPart(request: SendRequest, range: Arguments): Promise<string | null> {
  const query = { ...range, reverse: true, keysOnly: true, limit: PART_KEYS };
  const { entries, more } = (await request('range', query)) as Op.RangeResult;
  return more ? (entries.at(-1) as Op.KeyValue).key : null;
}

function ignoreTooLarge(reason: unknown): null {
  if (isTooLarge(reason)) return null;
  throw reason;
}

/** The code alone could also mean that the request has too many bytes. This message is frozen. */
function isTooLarge(reason: unknown): reason is RaftmqError {
  return reason instanceof RaftmqError && reason.reply.message.startsWith('one write can delete');
}

/** The outcome `rejected` would promise that the call had no effect. */
function partlyDeleted({ reply }: RaftmqError, deleted: number): RaftmqError {
  const message = `at least ${deleted} keys were deleted; repeat the call to delete the rest, which failed: ${reply.message}`;
  return new RaftmqError('delete.range', { ...reply, message, outcome: 'unknown' });
}

/**
 * Adds a remedy to the error of an atomic deletion that covers too many keys. The node cannot name
 * it, because it does not know which client or command is asking.
 */
export function rethrowWithRemedy(reason: unknown, remedy: string): never {
  if (!isTooLarge(reason)) throw reason;
  const message = `${reason.reply.message}, or ${remedy} to delete any number of keys in parts`;
  throw new RaftmqError(reason.op, { ...reason.reply, message });
}
