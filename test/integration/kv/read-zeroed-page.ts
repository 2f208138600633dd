/**
 * Opens a database, fills the page of a key with zeros, reads that key, and prints the code of the
 * error. It is a separate process because LMDB writes its own message to file descriptor 2.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openDatabase } from '../../../lib/kv/open.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { LIMITS, read } from '../../unit/kv/state-machine-fixture.ts';

const PAGE_BYTES = 4096;
const KEY = 'k123';

/** Whether a page is a leaf that contains `key`. In mdb.c, the flags are at offset 18 and P_LEAF is 2. */
function isLeafWith(page: Buffer, key: string): boolean {
  return page.readUInt16LE(18) === 2 && page.includes(key);
}

const options = JSON.parse(String(process.argv[2]));
const { machine } = await openDatabase({ ...options, limits: LIMITS });
const file = join(options.directory, 'data.mdb');
const bytes = readFileSync(file);
for (let at = 2 * PAGE_BYTES; at < bytes.length; at += PAGE_BYTES) {
  if (isLeafWith(bytes.subarray(at, at + PAGE_BYTES), KEY)) bytes.fill(0, at, at + PAGE_BYTES);
}
writeFileSync(file, bytes, { flag: 'r+' });
try {
  read(machine, { op: 'get', key: KEY });
} catch (error) {
  if (!(error instanceof StorageError)) throw error;
  process.stdout.write(error.code);
}
await machine.close();
