import type { FuzzTarget } from '../target.ts';
import { DATABASE_TARGETS } from './storage/database.ts';
import { LOG_TARGETS } from './storage/log.ts';
import { RECORDING_TARGET } from './storage/recording.ts';
import { SNAPSHOT_TARGETS } from './storage/snapshot.ts';
import { TEXT_TARGETS } from './storage/text.ts';

/** Parsers of data that is read from files or typed. */
export const STORAGE_TARGETS: readonly FuzzTarget[] = [
  ...LOG_TARGETS,
  ...SNAPSHOT_TARGETS,
  RECORDING_TARGET,
  ...DATABASE_TARGETS,
  ...TEXT_TARGETS,
];
