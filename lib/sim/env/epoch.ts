/** The wall-clock time at which every run starts. */
export const EPOCH_MS = 1_700_000_000_000;
