import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { type PageCacheId, readPageCacheId } from '../../../lib/kv/lmdb/page-cache.ts';
import { type OpenedDatabase, openDatabase } from '../../../lib/kv/open.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createMemoryStateMachine, LIMITS, read } from '../../unit/kv/state-machine-fixture.ts';

const LAST = 1500;

/** The state after applying the whole log. */
const expected = createMemoryStateMachine();
expected.apply(generatedEntries(1, LAST));

const CURRENT_CACHE: PageCacheId = { boot: 'this boot', mount: 'this mount' };

function reopen(directory: string, cache = CURRENT_CACHE): Promise<OpenedDatabase> {
  return openDatabase({ directory, lastLogIndex: LAST, limits: LIMITS, cache });
}

/**
 * Template databases that have applied the log: one as a crash leaves it, and one closed cleanly.
 */
const templates = mkdtempSync(join(tmpdir(), 'raftmq-databases-'));
test.after.always(() => rmSync(templates, { recursive: true, force: true }));
test.before(makeTemplates);

async function makeTemplates(): Promise<void> {
  const directory = join(templates, 'closed');
  const { machine } = await reopen(directory);
  for (let index = 1; index <= LAST; index += 100) {
    machine.apply(generatedEntries(index, index + 99));
  }
  cpSync(directory, join(templates, 'killed'), { recursive: true });
  await machine.close();
}

/** Copies a template database to a temporary directory. */
async function copyTemplate(t: ExecutionContext, template: 'closed' | 'killed'): Promise<string> {
  const directory = join(temporaryDirectory(t), 'db');
  cpSync(join(templates, template), directory, { recursive: true });
  return directory;
}

const trustTest = test.macro({
  async exec(t, template: 'closed' | 'killed', change: Partial<PageCacheId>, isTrusted: boolean) {
    const directory = await copyTemplate(t, template);
    const { machine, notes, isDamaged } = await reopen(directory, { ...CURRENT_CACHE, ...change });
    t.false(isDamaged);
    if (isTrusted && template === 'closed') t.is(machine.applied, LAST);
    else t.is(machine.applied > 0, isTrusted);
    t.is(notes.length, isTrusted ? 0 : 1);
    // A discarded database is empty, and a killed one lags. Replaying the log must restore both.
    machine.apply(generatedEntries(machine.applied + 1, LAST));
    t.is(machine.digest(), expected.digest());
    await machine.close();
  },
  title: (_, template, change, isTrusted) =>
    `a database that was ${template} is ${isTrusted ? '' : 'not '}trusted with ${JSON.stringify(change)}`,
});

test(trustTest, 'killed', {}, true);
test(trustTest, 'closed', {}, true);
for (const change of [
  { boot: 'another boot' },
  { boot: null },
  { mount: 'another mount' },
  { mount: null },
]) {
  test(trustTest, 'killed', change, false);
  test(trustTest, 'closed', change, true);
}

test('the note about a rebuild says why an ID is unavailable', async (t) => {
  const cache = { ...CURRENT_CACHE, boot: null, problem: '/proc/sys is hidden' };
  const { machine, notes } = await reopen(await copyTemplate(t, 'killed'), cache);
  t.regex(notes[0] ?? '', /cannot detect a reboot or remount, because \/proc\/sys is hidden$/);
  await machine.close();
});

test('the page cache ID stays the same while a volume is mounted', (t) => {
  const names = readPageCacheId(temporaryDirectory(t));
  t.truthy(names.boot);
  t.deepEqual(readPageCacheId(temporaryDirectory(t)), names);
});

for (const format of [3, 4]) {
  test(`a format ${format} database opens with the rows in its journal`, async (t) => {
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

test('a database whose shutdown marker is in stamp.json opens without a rebuild', async (t) => {
  const directory = temporaryDirectory(t);
  execFileSync('tar', ['-xzf', 'test/fixtures/version-5.tar.gz', '-C', directory]);
  for (const start of ['first', 'second']) {
    const { machine, notes } = await reopen(join(directory, 'db'));
    t.deepEqual(notes, [], `${start} start`);
    t.like(read(machine, { op: 'get', key: 'a' }), { value: 'second' });
    await machine.close();
  }
});

test('a format 4 database with long values and deletes in its journal is converted', async (t) => {
  const directory = temporaryDirectory(t);
  execFileSync('tar', ['-xzf', 'test/fixtures/database-4-deletes.tar.gz', '-C', directory]);
  const digest = 'c8210b9d6657adc0fc32e0a8bb81a34b638ec08bc1dfe7d06e0e1441ffe3e87c';
  for (const start of ['first', 'second']) {
    const options = { directory: join(directory, 'db'), lastLogIndex: 3012, limits: LIMITS };
    const { machine, notes } = await openDatabase(options);
    t.deepEqual([notes, machine.applied, machine.digest()], [[], 3012, digest], `${start} start`);
    await machine.close();
  }
});

test('a database that is reopened after a clean close is discarded after a crash and reboot', async (t) => {
  const directory = await copyTemplate(t, 'closed');
  const { machine } = await reopen(directory, { ...CURRENT_CACHE, boot: 'second boot' });
  const killed = `${directory}-killed`;
  cpSync(directory, killed, { recursive: true });
  await machine.close();
  const third = await reopen(killed, { ...CURRENT_CACHE, boot: 'third boot' });
  t.is(third.machine.applied, 0);
  t.is(third.notes.length, 1);
  await third.machine.close();
});

for (const name of ['stamp.json', 'shutdown-marker']) {
  test(`a database is kept when opening ${name} fails temporarily`, async (t) => {
    const directory = await copyTemplate(t, 'closed');
    const marker = join(directory, name);
    const aside = join(directory, 'aside');
    renameSync(marker, aside);
    symlinkSync(name, marker); // A symlink loop fails even for root.
    await t.throwsAsync(reopen(directory), { instanceOf: StorageError, code: 'IO' });
    renameSync(aside, marker);
    const { machine, notes } = await reopen(directory);
    t.deepEqual([machine.applied, notes], [LAST, []]);
    await machine.close();
  });
}

test('a database writes no JSON file when it is reopened or rebuilt', async (t) => {
  const directory = await copyTemplate(t, 'killed');
  const listJsonFiles = () =>
    readdirSync(directory)
      .filter((name) => name.endsWith('.json'))
      .map((name) => [name, statSync(join(directory, name)).mtimeMs]);
  utimesSync(join(directory, 'stamp.json'), 1, 1);
  for (const rebuilds of [1, 0]) {
    const { machine, notes } = await reopen(directory, { boot: null, mount: null });
    await machine.close();
    t.is(notes.length, rebuilds);
    t.deepEqual(listJsonFiles(), [['stamp.json', 1000]]);
  }
});

test('stamp.json makes the release of every older format rebuild the database', async (t) => {
  const directory = await copyTemplate(t, 'closed');
  const levels: string[] = [];
  const stamp = JSON.parse(readFileSync(join(directory, 'stamp.json'), 'utf8'));
  for (let level = stamp; level; level = level.now) levels.push(`${level.format} ${level.state}`);
  t.deepEqual(levels, ['2 opening', '3 opening', '4 opening', '5 opening']);
});

test('a shutdown marker from before a rollback is ignored after the next upgrade', async (t) => {
  const crashed = JSON.stringify({ boot: 'another boot', mount: 'a', format: 5, state: 'open' });
  // An older release replaces stamp.json when it starts, and removes it when it finds damage.
  for (const rollBack of [(path: string) => writeFileSync(path, crashed), rmSync]) {
    const directory = await copyTemplate(t, 'closed');
    rollBack(join(directory, 'stamp.json'));
    const { machine, notes } = await reopen(directory);
    t.deepEqual([machine.applied, notes.length], [0, 1]);
    await machine.close();
  }
});

test('a database is discarded if the previous process died while opening it', async (t) => {
  const directory = await copyTemplate(t, 'closed');
  const failingLimits = {
    ...LIMITS,
    get history(): typeof LIMITS.history {
      throw new Error('died');
    },
  };
  await t.throwsAsync(
    openDatabase({ directory, lastLogIndex: LAST, limits: failingLimits, cache: CURRENT_CACHE }),
    {
      message: 'died',
    },
  );
  const { machine, notes } = await reopen(directory);
  t.is(machine.applied, 0);
  t.regex(notes[0] ?? '', /died while opening it/);
  await machine.close();
});

test('a stale lock file does not prevent a database from opening', async (t) => {
  const directory = await copyTemplate(t, 'killed');
  writeFileSync(join(directory, 'data.mdb-lock'), Buffer.alloc(8192, 0xff));
  const { machine, notes } = await reopen(directory);
  t.deepEqual([machine.applied > 0, notes], [true, []]);
  await machine.close();
});

test('corruption found at run time throws, and the next start rebuilds the database', async (t) => {
  const directory = await copyTemplate(t, 'closed');
  const whole = await reopen(directory);
  // A snapshot flushes all rows from the journal to the table.
  await whole.machine.copy(async () => {});
  await whole.machine.close();
  const program = fileURLToPath(new URL('./read-zeroed-page.js', import.meta.url));
  const options = JSON.stringify({ directory, lastLogIndex: LAST, cache: CURRENT_CACHE });
  const { stdout } = await promisify(execFile)(process.execPath, [program, options]);
  t.is(stdout, 'CORRUPT');
  const { machine, notes } = await reopen(directory);
  t.is(machine.applied, 0);
  t.is(notes.length, 1);
  await machine.close();
});

test('closing a database aborts a snapshot in progress', async (t) => {
  const { machine } = await reopen(await copyTemplate(t, 'closed'));
  let chunks = 0;
  let closed: Promise<void> | null = null;
  const copied = machine.copy(async () => {
    chunks += 1;
    closed ??= machine.close();
  });
  await t.throwsAsync(copied, { message: /closed/ });
  await closed;
  t.is(chunks, 1);
});

test('a database that is closed during a restore is discarded at the next start', async (t) => {
  const source = await reopen(await copyTemplate(t, 'closed'));
  const chunks: Buffer[] = [];
  await source.machine.copy(async (bytes) => void chunks.push(Buffer.from(bytes)));
  await source.machine.close();

  const directory = join(temporaryDirectory(t), 'db');
  const { machine } = await reopen(directory);
  let resume = (): void => {};
  let onHalfway = (): void => {};
  const halfway = new Promise<void>((resolve) => {
    onHalfway = resolve;
  });
  async function* content(): AsyncGenerator<Uint8Array> {
    yield chunks[0] as Buffer;
    onHalfway();
    await new Promise<void>((resolve) => {
      resume = resolve;
    });
    yield* chunks.slice(1);
  }
  const installed = t.throwsAsync(machine.install(content()), { message: /closed/ });
  await halfway;
  const closed = machine.close();
  resume();
  await Promise.all([installed, closed]);

  const again = await reopen(directory);
  t.is(again.machine.applied, 0);
  t.is(again.notes.length, 1);
  await again.machine.close();
});

const PROGRAM = fileURLToPath(new URL('./apply-forever.js', import.meta.url));
const ROUNDS = 2;

test('a database is consistent with its applied index after kill -9 during apply', async (t) => {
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
    t.deepEqual(notes, [], 'the host did not reboot, so the file is trusted');
    t.true(machine.applied > reference.applied, 'the process made progress');
    reference.apply(generatedEntries(reference.applied + 1, machine.applied));
    t.is(machine.rev, reference.rev);
    t.is(machine.digest(), reference.digest());
    await machine.close();
  }
});
