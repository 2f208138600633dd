import type { Reply } from '../../lib/protocol/client/request.ts';
import type { Entry } from '../../lib/raft/log/entry.ts';
import type { OpenStateMachine } from '../../lib/server/startup/open-state-machine.ts';
import type { Applied, StateMachine } from '../../lib/storage/state-machine.ts';

/** A custom state machine for tests: `add` increments a counter, and `sum` reads it. */
class CountingStateMachine implements StateMachine {
  applied = 0;
  rev = 0;

  route(op: string): 'write' | 'read' | null {
    return op === 'add' ? 'write' : op === 'sum' ? 'read' : null;
  }

  check(): null {
    return null;
  }

  apply(entries: readonly Entry[]): readonly Applied[] {
    return entries.map(({ index, kind }) => {
      this.applied = index;
      if (kind !== 'command') return { index, reply: null, changes: [] };
      this.rev += 1;
      return { index, reply: { ok: true, sum: this.rev }, changes: [] };
    });
  }

  read(): Reply {
    return { ok: true, sum: this.rev };
  }

  async close(): Promise<void> {}
}

export const openStateMachine: OpenStateMachine = async (_path, _logLast, logger) => {
  logger.info('machine.open');
  return new CountingStateMachine();
};
