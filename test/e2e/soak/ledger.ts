import type { Context } from '../../../streams/index.ts';

type State = {
  /** The number of `append` commands so far. */
  rev: number;
  readonly entries: Map<string, { readonly data: Uint8Array; readonly tags: readonly string[] }>;
  /** Each version keeps the number of expired entries under another name. */
  readonly counts: Record<string, number>;
  /** `last` is a view of the second half of `revs`. */
  readonly revs: Float64Array;
  readonly last: Float64Array;
};

export type LedgerEntry = {
  readonly key: string;
  readonly data: Uint8Array;
  readonly ttlMs: number;
};

/** The file, next to the configuration, that names the version that a starting node runs. */
export const VERSION_FILE = 'ledger-version';
/** The file, in the same place, that lists the members once a node has been replaced. */
export const MEMBERS_FILE = 'ledger-members';

/** A restored node holds copies of this constant next to the constant itself. */
const NO_TAGS = Object.freeze([]);

export const countName = (version: number): string => `expired${version}`;

/** The embedded machine of the soak test. A timer removes each entry, so the state stays bounded. */
export const createLedger = (version: number) => ({
  name: 'ledger',
  version,
  initial(): State {
    const revs = new Float64Array(2);
    const counts = { [countName(version)]: 0 };
    return { rev: 0, entries: new Map(), counts, revs, last: revs.subarray(1) };
  },
  upgrade: (state: State, to: number): State => ({
    ...state,
    counts: { [countName(to)]: state.counts[countName(to - 1)] as number },
  }),
  commands: {
    append(state: State, { key, data, ttlMs }: LedgerEntry, { after }: Context) {
      state.entries.set(key, Object.freeze({ data, tags: NO_TAGS }));
      after(key, ttlMs);
      state.rev += 1;
      state.last[0] = state.rev;
      return { rev: state.revs[1] as number };
    },
    /** Its result is empty, which is an edge case for the checksum of results. */
    touch(): void {},
    /** Returns and stores NaNs, whose bits depend on the release of Node.js. */
    miscalculate({ revs }: State, missing?: number): number[] {
      revs[0] = Number(missing);
      return [Number(missing), Math.log(-1)];
    },
  },
  queries: {
    totals: ({ rev, entries, counts }: State) => ({
      at: rev,
      size: entries.size,
      expired: Object.values(counts)[0] as number,
      isFrozen: [...entries.values()].every(Object.isFrozen),
    }),
  },
  onTimer({ entries, counts }: State, key: string, context: Context): void {
    if (entries.delete(key)) (counts[countName(context.version)] as number) += 1;
  },
});
