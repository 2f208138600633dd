import { ok } from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Journal, type JournalRow } from '../../../../../lib/kv/engine/journal.ts';
import { Arena } from '../../../../../lib/kv/engine/memtable.ts';
import { u48 } from '../../../../../lib/kv/engine/u48.ts';
import { copyFile } from '../../../../../lib/kv/lmdb/compacting-copy.ts';
import { readMarker, STAMP_NAME } from '../../../../../lib/kv/lmdb/shutdown-marker.ts';
import { LmdbStore } from '../../../../../lib/kv/lmdb/store.ts';
import { verifyFile } from '../../../../../lib/kv/lmdb/verify-file.ts';
import { MemoryTables } from '../../../../../lib/sim/env/tables-memory.ts';
import type { Prng } from '../../../../../lib/sim/prng.ts';
import { StorageError } from '../../../../../lib/util/errors.ts';
import { createDiskWith } from '../../../../sim/env/disk-images.ts';
import type { FuzzTarget } from '../../target.ts';
import { allowError, jsonBytes, mutateValue } from './support.ts';

const STAMP = { boot: 'b', mount: 'm', format: 3, now: { format: 4, state: 'closed' } };

const stamp: FuzzTarget = {
  name: 'database-stamp',
  quickInputs: 500,
  start: () => ({
    samples: [jsonBytes(STAMP)],
    generate: (random) => jsonBytes(mutateValue(STAMP, random)),
    async check(input) {
      const read = await readMarker(createDiskWith([[STAMP_NAME, input]]));
      ok(typeof read === 'string' ? read.includes(STAMP_NAME) : Number.isInteger(read?.format));
    },
  }),
};

/** Reads a journal that consists of the given runs, by their keys. */
export function readJournal(runs: readonly (readonly [Buffer, Buffer])[]): JournalRow[] {
  const tables = new MemoryTables();
  const table = tables.open('journal');
  tables.transaction(() => {
    for (const [key, run] of runs) table.put(key, run);
  });
  return [...new Journal(table, new Arena()).replay()];
}

/** A row with a value, a removed row, and a row whose value is in the table. */
const RUN = Buffer.from('000100000002617879' + '0001ffffffff62' + '0001fffffffe61', 'hex');

const journal: FuzzTarget = {
  name: 'database-journal',
  start() {
    return {
      samples: [RUN],
      check: (input) =>
        allowError(StorageError, 'journal', () => {
          let bytes = 0;
          for (const { key, value } of readJournal([[u48(1), input]])) {
            bytes += key.length + (typeof value === 'number' ? 0 : value.length);
          }
          ok(bytes <= input.length, 'the rows are no larger than the run');
        }),
    };
  },
};

/** Writes an LMDB file with branch pages, leaf pages and long values, and returns its bytes. */
export async function createLmdbFile(path: string): Promise<Buffer> {
  const tables = new LmdbStore(path, () => {});
  const table = tables.open('keys');
  tables.transaction(() => {
    for (let i = 0; i < 40; i += 1) table.put(u48(i), Buffer.alloc(i % 20 === 0 ? 9000 : 300, i));
  });
  await tables.close();
  return readFileSync(path);
}

/** Changes numbers at the start or the end of a page, where its header and its first node are. */
function withDamagedPage(file: Buffer, pageBytes: number, random: Prng): Buffer {
  const copy = Buffer.from(file);
  const page = random.integer(0, file.length / pageBytes - 1) * pageBytes;
  for (let left = random.integer(1, 3); left > 0; left -= 1) {
    const offset = 2 * random.integer(0, random.pick([16, 80]));
    const at = page + (random.happens(0.7) ? offset : pageBytes - 2 - offset);
    copy.writeUInt16LE(random.pick([0, 1, 2, 3, 4, 5, pageBytes - 26, 0xffff]), at);
  }
  return copy;
}

/** Covers the parser that verifies pages and copies them. LMDB itself never opens the damaged file. */
const pages: FuzzTarget = {
  name: 'lmdb-pages',
  quickInputs: 60,
  async start() {
    const directory = mkdtempSync(join(tmpdir(), 'raftmq-'));
    const path = join(directory, 'data.mdb');
    const file = await createLmdbFile(path);
    const pageBytes = file.readUInt32LE(48);
    const damaged = (what: string) => new StorageError('CORRUPT', `${path}: ${what}`);
    const source = { path, damaged };
    return {
      samples: [file],
      generate: (random) => withDamagedPage(file, pageBytes, random),
      async check(input) {
        writeFileSync(path, input);
        await allowError(StorageError, path, () => verifyFile(source));
        let copied = 0;
        const count = async ({ length }: Uint8Array): Promise<void> => {
          copied += length;
          ok(copied <= file.length, 'the copy is no larger than the file');
        };
        await allowError(StorageError, path, () => copyFile(source, count));
      },
      close: () => rmSync(directory, { recursive: true }),
    };
  },
};

export const DATABASE_TARGETS: readonly FuzzTarget[] = [stamp, journal, pages];
