import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openDatabase } from '../../../lib/kv/open.ts';
import { LIMITS } from '../../sim/scenarios/models/kv-driver.ts';
import type { DatabaseSource } from '../../sim/scenarios/models/quota/source.ts';

/** Keeps the database of the quota model in LMDB, in a temporary directory. */
export function createDiskSource(): DatabaseSource {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-quota-'));
  const options = { directory, lastLogIndex: 1e9, limits: LIMITS, countsStoredBytes: true };
  return {
    open: async () => (await openDatabase(options)).machine,
    remove: () => rmSync(directory, { recursive: true }),
  };
}
