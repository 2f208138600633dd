import type { FuzzTarget } from '../target.ts';

/** Parsers of data that is read from files. */
export const STORAGE_TARGETS: readonly FuzzTarget[] = [];
