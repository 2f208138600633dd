import { type EntryId, ORIGIN } from '../../../lib/raft/types.ts';
import type { OpenStateMachine } from '../../../lib/server/startup/open-state-machine.ts';

/** The size of every snapshot. It spans several chunks and ends within one. */
export const BLOB_BYTES = (3 << 20) + 12_345;

/**
 * Opens a counter with large snapshots. It claims every operation name as a write, as a machine
 * with a catch-all route does.
 */
export const openStateMachine: OpenStateMachine = async () => {
  let state: { readonly applied: EntryId; readonly rev: number } = { applied: ORIGIN, rev: 0 };
  return {
    get applied() {
      return state.applied.index;
    },
    get rev() {
      return state.rev;
    },
    route: () => 'write',
    check: () => null,
    apply: (entries) =>
      entries.map(({ index, term, kind }) => {
        const isCommand = kind === 'command';
        state = { applied: { index, term }, rev: state.rev + Number(isCommand) };
        return { index, reply: isCommand ? { ok: true, count: state.rev } : null, changes: [] };
      }),
    read: () => ({ ok: true }),
    async copy(write) {
      const copied = state;
      await write(Buffer.from(JSON.stringify(copied).padEnd(BLOB_BYTES)));
      return copied;
    },
    async install(content) {
      let text = '';
      for await (const chunk of content) text += Buffer.from(chunk).toString();
      state = JSON.parse(text);
    },
    close: async () => {},
  };
};
