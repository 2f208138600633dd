import type { Context } from '../../../streams/index.ts';

type State = {
  /** The number of `append` commands so far. */
  rev: number;
  readonly entries: Map<string, Uint8Array>;
  expired: number;
};

export type LedgerEntry = {
  readonly key: string;
  readonly data: Uint8Array;
  readonly ttlMs: number;
};

/** The embedded machine of the soak test. A timer removes each entry, so the state stays bounded. */
export const ledger = {
  name: 'ledger',
  initial: (): State => ({ rev: 0, entries: new Map(), expired: 0 }),
  commands: {
    append(state: State, { key, data, ttlMs }: LedgerEntry, { after }: Context) {
      state.entries.set(key, data);
      after(key, ttlMs);
      state.rev += 1;
      return { rev: state.rev };
    },
    /** Its result is empty, which is an edge case for the checksum of results. */
    touch(): void {},
  },
  queries: {
    totals: ({ rev, entries, expired }: State) => ({ at: rev, size: entries.size, expired }),
  },
  onTimer(state: State, key: string): void {
    if (state.entries.delete(key)) state.expired += 1;
  },
};
