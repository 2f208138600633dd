/**
 * A custom replicated state machine: a counter. `add { by }` increments it and returns the sum, and
 * `sum` reads it.
 *
 * The state lives only in memory. That is safe because the node replays the log into an empty state
 * machine at startup. `embed.ts` runs the counter in a cluster, and `simulate.ts` tests it with
 * fault injection.
 */
import {
  type Applied,
  decodeRequest,
  type Entry,
  type ErrorReply,
  errorReply,
  payloadOf,
  type Reply,
  type Request,
  readUint,
  type StateMachine,
} from 'raftmq/node';

export class Counter implements StateMachine {
  applied = 0;
  rev = 0;
  sum = 0;

  route(op: string): 'write' | 'read' | null {
    return op === 'add' ? 'write' : op === 'sum' ? 'read' : null;
  }

  /** Validates a request on the leader, before it is appended to the log. */
  check(request: Request): ErrorReply | null {
    if (request.op === 'sum' || readIncrement(request) !== null) return null;
    return errorReply('BAD_REQUEST', 'add requires `by`, a non-negative integer');
  }

  /** Applies committed entries. Every node receives the same entries in the same order. */
  apply(entries: readonly Entry[]): readonly Applied[] {
    return entries.map((entry) => {
      const { index } = entry;
      this.applied = index;
      if (entry.kind !== 'command') return { index, reply: null, changes: [] };
      const request = decodeRequest(payloadOf(entry));
      if ('refusal' in request) return { index, reply: request.refusal, changes: [] };
      this.sum += readIncrement(request) ?? 0;
      this.rev += 1;
      return { index, reply: { ok: true, sum: this.sum, index }, changes: [] };
    });
  }

  read(): Reply {
    return { ok: true, sum: this.sum };
  }

  async close(): Promise<void> {}
}

function readIncrement(request: Request): number | null {
  const raw = request.args.get('by');
  return raw ? readUint(raw) : null;
}
