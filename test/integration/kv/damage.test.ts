import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { verifyFile } from '../../../lib/kv/lmdb/verify-file.ts';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { SnapshottableKvStateMachine as Database } from '../../../lib/kv/snapshot-support.ts';
import { checkDatabase } from '../../../lib/tools/doctor/check-database.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  apply,
  enableVersion4,
  LIMITS,
  openSession,
  put,
  read,
} from '../../unit/kv/state-machine-fixture.ts';
import { seededRandom } from '../../unit/storage/wal-fixture.ts';

/** Tests of a database file in which a bit has flipped. */

const CORRUPT = { instanceOf: StorageError, code: 'CORRUPT' };

const open = (directory: string) => openDatabase({ directory, lastLogIndex: 1e6, limits: LIMITS });

const template = mkdtempSync(join(tmpdir(), 'raftmq-damage-'));
test.after.always(() => rmSync(template, { recursive: true, force: true }));
let session = 0;

test.before(async () => {
  const { machine } = await open(template);
  enableVersion4(machine);
  session = openSession(machine);
  apply(machine, ...Array.from({ length: 300 }, (_, i) => put(`row/${1000 + i}`, `value ${i};`)));
  apply(machine, put('long', `${'-'.repeat(20_000)}end of long`));
  apply(machine, { op: 'delete', key: 'any', session, seq: 1 });
  await machine.copy(async () => {});
  apply(machine, put('recent', 'only journaled'));
  await machine.close();
});

function copyTemplate(t: ExecutionContext): string {
  const directory = temporaryDirectory(t);
  cpSync(template, directory, { recursive: true });
  return directory;
}

/** Flips a bit in the last byte of each occurrence of `text`. */
function flip(directory: string, text: string, bit = 1): void {
  const path = join(directory, 'data.mdb');
  const bytes = readFileSync(path);
  if (!bytes.includes(text)) throw new Error(`the file does not contain ${text}`);
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1)) {
    bytes[at + text.length - 1] = text.charCodeAt(text.length - 1) ^ bit;
  }
  writeFileSync(path, bytes, { flag: 'r+' });
}

const PLACES = {
  'a value': 'value 150;',
  'a key': 'row/1150',
  'a long value': 'end of long',
  'the journal': 'only journaled',
  'a cached reply': 'deleted',
  'the name of a table': 'sessions',
};

for (const [place, text] of Object.entries(PLACES)) {
  test(`doctor reports damage to ${place}, and the next start rebuilds the database`, async (t) => {
    const root = temporaryDirectory(t);
    const directory = join(root, 'db');
    cpSync(template, directory, { recursive: true });
    t.like((await checkDatabase(root, null).next()).value, { level: 'ok' });
    flip(directory, text);
    t.like((await checkDatabase(root, null).next()).value, { level: 'warning' });
    const { machine, notes, isDamaged } = await open(directory);
    t.is(machine.applied, 0);
    t.true(isDamaged);
    t.regex(notes.join(), /will rebuild it from the log: .* is corrupt/);
    await machine.close();
  });

  test(`neither a snapshot nor a defragmentation copies damage to ${place}`, async (t) => {
    const copies = [
      (machine: Database) => machine.copy(async () => {}),
      async (machine: Database) => machine.managedStorage?.defragment(),
    ];
    for (const copy of copies) {
      const directory = copyTemplate(t);
      const { machine } = await open(directory);
      flip(directory, text);
      await t.throwsAsync(copy(machine), CORRUPT);
      await machine.close();
    }
  });
}

const USES: Record<string, readonly [string, number, (machine: Database) => unknown]> = {
  'a get of a damaged value': ['value 150;', 1, (m) => read(m, { op: 'get', key: 'row/1150' })],
  'a get of a damaged long value': ['end of long', 1, (m) => read(m, { op: 'get', key: 'long' })],
  'a get of a key that grew': ['row/1150', 64, (m) => read(m, { op: 'get', key: 'row/1150' })],
  'a get of a key that shrank': ['row/1150', 32, (m) => read(m, { op: 'get', key: 'row/1150' })],
  'a delete of a damaged key': ['row/1150', 64, (m) => apply(m, { op: 'delete', key: 'row/1150' })],
  'a range over a damaged value': ['value 150;', 1, (m) => read(m, { op: 'range' })],
  'a range over a damaged long value': ['end of long', 1, (m) => read(m, { op: 'range' })],
  'a range that a damaged key has left at its start': [
    'row/1150',
    32,
    (m) => read(m, { op: 'range', from: 'row/1150', to: 'row/1153' }),
  ],
  'a reverse range that a damaged key has left at its start': [
    'row/1150',
    64,
    (m) => read(m, { op: 'range', from: 'row/1148', to: 'row/1151', reverse: true }),
  ],
  'a count that a damaged key would end early': [
    'row/1150',
    64,
    (m) => read(m, { op: 'range', from: 'row/1140', to: 'row/1155', countOnly: true }),
  ],
  'a read of damaged history': ['value 150;', 1, (m) => read(m, { op: 'changes', since: 0 })],
  'a retry whose cached reply is damaged': [
    'deleted',
    1,
    (m) => apply(m, { op: 'delete', key: 'any', session, seq: 1 }),
  ],
};

for (const [use, [text, bit, run]] of Object.entries(USES)) {
  test(`${use} fails while the node runs, and the next start rebuilds the database`, async (t) => {
    const directory = copyTemplate(t);
    const { machine } = await open(directory);
    flip(directory, text, bit);
    const error = t.throws(() => run(machine), CORRUPT);
    await machine.close();
    const again = await open(directory);
    t.is(again.machine.applied, 0);
    const [, cause] = /is corrupt: (.*); restart/.exec(error.message) ?? [];
    t.true(again.isDamaged);
    t.true(again.notes.join().endsWith(`the previous process found it damaged: ${cause}`));
    await again.machine.close();
  });
}

const keyOf = (number: number): Buffer => Buffer.from(`key ${String(number).padStart(40, '0')}`);

/** Writes and removes rows of all sizes in several transactions, and returns the resulting rows. */
function change(store: LmdbStore, seed: number): string {
  const [table, random] = [store.open('rows'), seededRandom(seed)];
  for (let round = 0; round < 4; round += 1) {
    store.transaction(() => {
      for (let i = 0; i < 60; i += 1) {
        const key = keyOf(Math.floor(random() * 200));
        if (random() < 0.3) table.remove(key);
        else table.put(key, Buffer.alloc(random() < 0.03 ? 5000 : Math.floor(random() * 99), i));
      }
    });
  }
  return JSON.stringify([...table.rows(null, null)]);
}

test('a flipped bit in the structure of a page is either detected or harmless', async (t) => {
  const path = join(temporaryDirectory(t), 'data.mdb');
  const source = { path, damaged: (reason: string) => new StorageError('CORRUPT', reason) };
  const use = async (seed: number): Promise<string> => {
    const store = new LmdbStore(path, () => {});
    const rows = change(store, seed);
    await store.close();
    await verifyFile(source);
    return rows;
  };
  await use(1);
  const intact = readFileSync(path);
  const expected = await use(2);
  const random = seededRandom(3);
  const pageBytes = intact.readUInt32LE(48);
  let detected = 0;
  const flips = runLength(45, 150);
  for (let i = 0; i < flips; i += 1) {
    // The header and the first nodes are at the two ends of a page.
    const offset = Math.floor(random() ** 2 * 200);
    const page = 2 + Math.floor(random() * (intact.length / pageBytes - 2));
    const at = page * pageBytes + (i % 2 === 0 ? offset : pageBytes - 1 - offset);
    const damaged = Buffer.from(intact);
    damaged[at] = (intact[at] as number) ^ (1 << Math.floor(random() * 8));
    writeFileSync(path, damaged);
    const error = await verifyFile(source).catch((thrown: StorageError) => thrown);
    if (error?.code === 'CORRUPT') detected += 1;
    else t.is(await use(2), expected, `offset ${at}`);
  }
  t.true(detected > (flips * 2) / 15, `${detected} of the flips were detected`);
});
