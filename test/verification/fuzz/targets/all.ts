import type { FuzzTarget } from '../target.ts';
import { NETWORK_TARGETS } from './network.ts';
import { STORAGE_TARGETS } from './storage.ts';

export const TARGETS: readonly FuzzTarget[] = [...NETWORK_TARGETS, ...STORAGE_TARGETS];
