import { findOperation } from '../../../lib/protocol/client/operations.ts';
import type { ClientSession } from '../../../lib/sim/system-under-test.ts';
import { SharedSessions } from '../../../lib/sim/workloads/shared-sessions.ts';
import type { KvRequest } from '../history/kv-request.ts';

/** One in this many writes of a key names earlier writes, which other clients may not have committed yet. */
const BEHIND_EVERY = 3;

/** Shared sessions whose writes of keys sometimes have `behind`. */
export class OrderedSessions extends SharedSessions<KvRequest> {
  override within(request: KvRequest, session: ClientSession): KvRequest {
    const numbered = super.within(request, session);
    const { seq = 0 } = numbered;
    const isOrdered =
      numbered !== request &&
      seq % BEHIND_EVERY === 0 &&
      findOperation(request.op, true)?.touches === 'key';
    return isOrdered
      ? { ...numbered, behind: seq % 2 === 0 ? seq - 1 : [seq - 2, seq - 1] }
      : numbered;
  }
}
