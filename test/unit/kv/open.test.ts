import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { type PageCacheId, readPageCacheId } from '../../../lib/kv/lmdb/page-cache.ts';
import { type OpenedDatabase, openDatabase } from '../../../lib/kv/open.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createMemoryStateMachine, LIMITS, read } from './state-machine-fixture.ts';

const LAST = 1500;

/** What the log makes of an empty database. */
const expected = createMemoryStateMachine();
expected.apply(generatedEntries(1, LAST));

const HERE: PageCacheId = { boot: 'this boot', mount: 'this mount' };

function reopen(directory: string, cache = HERE): Promise<OpenedDatabase> {
  return openDatabase({ directory, lastLogIndex: LAST, limits: LIMITS, cache });
}

/** Made once: a database that has applied the log, as of a kill, and after a close in order. */
const templates = mkdtempSync(join(tmpdir(), 'raftmq-databases-'));
test.after.always(() => rmSync(templates, { recursive: true, force: true }));
const made = makeTemplates();

async function makeTemplates(): Promise<void> {
  const directory = join(templates, 'closed');
  const { machine } = await reopen(directory);
  for (let index = 1; index <= LAST; index += 100) {
    machine.apply(generatedEntries(index, index + 99));
  }
  cpSync(directory, join(templates, 'killed'), { recursive: true });
  await machine.close();
}

/** A copy of one of them. */
async function left(t: ExecutionContext, how: 'closed' | 'killed'): Promise<string> {
  await made;
  const directory = join(temporaryDirectory(t), 'db');
  cpSync(join(templates, how), directory, { recursive: true });
  return directory;
}

const trusts = test.macro({
  async exec(t, how: 'closed' | 'killed', change: Partial<PageCacheId>, isTrusted: boolean) {
    const directory = await left(t, how);
    const { machine, notes } = await reopen(directory, { ...HERE, ...change });
    if (isTrusted && how === 'closed') t.is(machine.applied, LAST);
    else t.is(machine.applied > 0, isTrusted);
    t.is(notes.length, isTrusted ? 0 : 1);
    // Untrusted is empty, and what was killed lacks the newest: both become the same again from the log.
    machine.apply(generatedEntries(machine.applied + 1, LAST));
    t.is(machine.digest(), expected.digest());
    await machine.close();
  },
  title: (_, how, change, isTrusted) =>
    `a database that was ${how} is ${isTrusted ? '' : 'not '}trusted with ${JSON.stringify(change)}`,
});

test(trusts, 'killed', {}, true);
test(trusts, 'closed', {}, true);
for (const change of [
  { boot: 'another boot' },
  { boot: null },
  { mount: 'another mount' },
  { mount: null },
]) {
  test(trusts, 'killed', change, false);
  test(trusts, 'closed', change, true);
}

test('what names the page cache stays the same while a volume is mounted', (t) => {
  const names = readPageCacheId(temporaryDirectory(t));
  t.truthy(names.boot);
  t.deepEqual(readPageCacheId(temporaryDirectory(t)), names);
});

for (const format of [3, 4]) {
  test(`a database of format ${format} with a journal opens whole`, async (t) => {
    const directory = temporaryDirectory(t);
    execFileSync('tar', ['-xzf', `test/fixtures/database-${format}.tar.gz`, '-C', directory]);
    const { machine, notes } = await reopen(join(directory, 'db'));
    t.deepEqual(notes, []);
    t.like(read(machine, { op: 'range' }), {
      entries: [
        { key: 'a', value: 4, rev: 4, created: 1, version: 3 },
        { key: 'b', value: 2, rev: 2, created: 2, version: 1 },
        { key: 'c', value: 6, rev: 6, created: 5, version: 2 },
      ],
    });
    await machine.close();
  });
}

test('a clean close vouches for one boot more, not for two', async (t) => {
  const directory = await left(t, 'closed');
  const { machine } = await reopen(directory, { ...HERE, boot: 'second boot' });
  const killed = `${directory} as of a second kill`;
  cpSync(directory, killed, { recursive: true });
  await machine.close();
  const third = await reopen(killed, { ...HERE, boot: 'third boot' });
  t.is(third.machine.applied, 0);
  t.is(third.notes.length, 1);
  await third.machine.close();
});

test('a database is not thrown away because its stamp cannot be opened just now', async (t) => {
  const directory = await left(t, 'closed');
  const stamp = join(directory, 'stamp.json');
  const aside = join(directory, 'aside');
  renameSync(stamp, aside);
  symlinkSync('stamp.json', stamp); // leads to itself, which holds root up as well
  await t.throwsAsync(reopen(directory), { instanceOf: StorageError, code: 'IO' });
  renameSync(aside, stamp);
  const { machine, notes } = await reopen(directory);
  t.deepEqual([machine.applied, notes], [LAST, []]);
  await machine.close();
});

test('whoever died while it opened the database may have died of it', async (t) => {
  const directory = await left(t, 'closed');
  const deadly = {
    ...LIMITS,
    get history(): typeof LIMITS.history {
      throw new Error('died');
    },
  };
  await t.throwsAsync(
    openDatabase({ directory, lastLogIndex: LAST, limits: deadly, cache: HERE }),
    {
      message: 'died',
    },
  );
  const { machine, notes } = await reopen(directory);
  t.is(machine.applied, 0);
  t.regex(notes[0] ?? '', /died while opening it/);
  await machine.close();
});

test('locks of a process that died are no hindrance', async (t) => {
  const directory = await left(t, 'killed');
  writeFileSync(join(directory, 'data.mdb-lock'), Buffer.alloc(8192, 0xff));
  const { machine, notes } = await reopen(directory);
  t.deepEqual([machine.applied > 0, notes], [true, []]);
  await machine.close();
});

test('D19: damage that shows later ends the node, and the next start rebuilds', async (t) => {
  const directory = await left(t, 'closed');
  const whole = await reopen(directory);
  // a copy brings all rows from the journal to their places
  await whole.machine.copy(async () => {});
  await whole.machine.close();
  const file = join(directory, 'data.mdb');
  const bytes = readFileSync(file);
  for (let at = 2 * 4096; at < bytes.length; at += 4096) {
    if (isLeafWith(bytes.subarray(at, at + 4096), 'k123')) bytes.fill(0, at, at + 4096);
  }
  writeFileSync(file, bytes);
  const opened = await reopen(directory);
  t.deepEqual(opened.notes, [], 'LMDB has no checksums');
  const thrown = t.throws(() => read(opened.machine, { op: 'get', key: 'k123' }), {
    instanceOf: StorageError,
  });
  t.is(thrown?.code, 'CORRUPT');
  await opened.machine.close();
  const { machine, notes } = await reopen(directory);
  t.is(machine.applied, 0);
  t.is(notes.length, 1);
  await machine.close();
});

/** Whether it is a page of keys and rows (mdb.c: flags at 18, P_LEAF is 2) that has this key. */
function isLeafWith(page: Buffer, key: string): boolean {
  return page.readUInt16LE(18) === 2 && page.includes(key);
}

test('a copy of a database that is closed is broken off: a large one would keep the node from ending', async (t) => {
  const { machine } = await reopen(await left(t, 'closed'));
  let pieces = 0;
  let closed: Promise<void> | null = null;
  const copied = machine.copy(async () => {
    pieces += 1;
    closed ??= machine.close();
  });
  await t.throwsAsync(copied, { message: /closed/ });
  await closed;
  t.is(pieces, 1);
});

test('a database that is closed while it is replaced is not trusted by the next start', async (t) => {
  const source = await reopen(await left(t, 'closed'));
  const pieces: Buffer[] = [];
  await source.machine.copy(async (bytes) => void pieces.push(Buffer.from(bytes)));
  await source.machine.close();

  const directory = join(temporaryDirectory(t), 'db');
  const { machine } = await reopen(directory);
  let goOn = (): void => {};
  let isHalf = (): void => {};
  const half = new Promise<void>((resolve) => {
    isHalf = resolve;
  });
  async function* content(): AsyncGenerator<Uint8Array> {
    yield pieces[0] as Buffer;
    isHalf();
    await new Promise<void>((resolve) => {
      goOn = resolve;
    });
    yield* pieces.slice(1);
  }
  const installed = t.throwsAsync(machine.install(content()), { message: /closed/ });
  await half;
  const closed = machine.close();
  goOn();
  await Promise.all([installed, closed]);

  const again = await reopen(directory);
  t.is(again.machine.applied, 0);
  t.is(again.notes.length, 1);
  await again.machine.close();
});

const PROGRAM = fileURLToPath(new URL('./apply-forever.js', import.meta.url));
const ROUNDS = 2;

test('after kill -9 in the middle of applying, what is there is what was applied', async (t) => {
  const directory = temporaryDirectory(t);
  const reference = createMemoryStateMachine();
  for (let round = 0; round < ROUNDS; round++) {
    const child = spawn(process.execPath, [PROGRAM, directory], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const gone = once(child, 'exit');
    t.teardown(() => child.kill('SIGKILL'));
    await once(child.stdout, 'data');
    await new Promise((resume) => setTimeout(resume, 20 + 15 * round));
    child.kill('SIGKILL');
    await gone;

    const { machine, notes } = await openDatabase({
      directory,
      lastLogIndex: Number.MAX_SAFE_INTEGER,
      limits: LIMITS,
    });
    t.deepEqual(notes, [], 'killed in this boot, so it can be trusted');
    t.true(machine.applied > reference.applied, 'the process got somewhere');
    reference.apply(generatedEntries(reference.applied + 1, machine.applied));
    t.is(machine.rev, reference.rev);
    t.is(machine.digest(), reference.digest());
    await machine.close();
  }
});
