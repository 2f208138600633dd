import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { IdentityFile, openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import {
  type ExpectedIdentity,
  ensureIdentity,
  toInitialMembers,
} from '../../../lib/storage/data-dir/identity.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { entries, hard, openLog, seededRandom, write } from '../../unit/storage/wal-fixture.ts';

const MEMBERS = toInitialMembers([1, 2, 3].map(nodeEndpoints));
const NODE: ExpectedIdentity = { cluster: 'test', node: 3, members: MEMBERS };

function nodeEndpoints(id: number) {
  const port = (base: number): string => `tcp://127.0.0.1:${base + id}`;
  return { id, peer: port(7100), client: port(7200), events: port(7300) };
}

async function failToOpen(t: ExecutionContext, path: string, node = NODE): Promise<StorageError> {
  const opening = openDataDirectory(path, node);
  return (await t.throwsAsync(opening, { instanceOf: StorageError })) as StorageError;
}

test('a new data directory is created with its ancestors and keeps its incarnation when reopened', async (t) => {
  const path = join(temporaryDirectory(t), 'a', 'b', '3');
  const first = await openDataDirectory(path, NODE);
  t.is(first.path, path);
  t.is(first.walPath, join(path, 'wal'));
  t.is(first.dbPath, join(path, 'db'));
  t.true(Number.isSafeInteger(first.incarnation) && first.incarnation > 0);
  t.true(first.isNew);
  await first.close();

  const reopened = await openDataDirectory(path, NODE);
  t.is(reopened.incarnation, first.incarnation);
  t.false(reopened.isNew);
  await reopened.close();
  const other = await openDataDirectory(join(dirname(path), 'other'), {
    ...NODE,
    cluster: 'other',
  });
  t.not(other.incarnation, first.incarnation);
  await other.close();
});

test('a data directory cannot be opened while it is locked', async (t) => {
  const path = temporaryDirectory(t);
  const directory = await openDataDirectory(path, NODE);
  const { code, message } = await failToOpen(t, path);
  t.is(code, 'LOCKED');
  t.regex(message, new RegExp(`${path} is locked by .* this process \\(pid ${process.pid}\\)`));
  await directory.close();
  await (await openDataDirectory(path, NODE)).close();
});

test('closing a data directory waits for pending identity changes', async (t) => {
  const path = temporaryDirectory(t);
  const directory = await openDataDirectory(path, NODE);
  const changes = [1, 2, 3].map((history) => directory.change({ history }));
  await directory.close();
  t.is(JSON.parse(readFileSync(join(path, 'identity.json'), 'utf8')).history, 3);
  await Promise.all(changes);
});

test("the lock is compatible with the one that older versions acquire through the package's own loader", async (t) => {
  const { tryLock } = createRequire(import.meta.url)('fs-native-extensions');
  const path = temporaryDirectory(t);
  const earlierFd = openSync(join(path, 'lock'), 'a+');
  t.true(tryLock(earlierFd));
  t.is((await failToOpen(t, path)).code, 'LOCKED');
  closeSync(earlierFd);

  const directory = await openDataDirectory(path, NODE);
  const laterFd = openSync(join(path, 'lock'), 'a+');
  t.false(tryLock(laterFd));
  t.is(readFileSync(laterFd, 'utf8'), `${process.pid}\n`);
  closeSync(laterFd);
  await directory.close();
  t.is(
    readFileSync(join(path, 'lock'), 'utf8'),
    '',
    'the pid is cleared, because another process may reuse it',
  );
});

test('the directory of another node or cluster is rejected', async (t) => {
  const path = temporaryDirectory(t);
  await (await openDataDirectory(path, NODE)).close();

  for (const node of [
    { ...NODE, node: 4 },
    { ...NODE, cluster: 'prod' },
  ]) {
    const { code, message } = await failToOpen(t, path, node);
    t.is(code, 'FOREIGN');
    t.regex(
      message,
      /belongs to node 3 of cluster "test", not to node \d of "\w+": give this node/,
    );
  }
  await (await openDataDirectory(path, NODE)).close();
});

test('the stored initial members take precedence over a later configuration', async (t) => {
  const path = temporaryDirectory(t);
  const first = await openDataDirectory(path, NODE);
  t.deepEqual(first.members, MEMBERS);
  await first.close();
  for (const ids of [[3], [1, 2, 3, 4, 5], [1, 3, 4], []]) {
    const members = toInitialMembers(ids.map(nodeEndpoints));
    const reopened = await openDataDirectory(path, { ...NODE, members });
    t.deepEqual(reopened.members, MEMBERS);
    t.is(reopened.incarnation, first.incarnation);
    await reopened.close();
  }
});

test('a joining node has no initial members and stores its endpoints', async (t) => {
  const path = temporaryDirectory(t);
  const joinEndpoints = { peer: 'tcp://a:1', client: 'tcp://a:2', events: 'tcp://a:3' };
  const first = await openDataDirectory(path, { ...NODE, joinEndpoints });
  t.deepEqual(first.members, []);
  t.deepEqual(first.listens, joinEndpoints);
  await first.close();
  const reopened = await openDataDirectory(path, NODE);
  t.deepEqual([reopened.members, reopened.listens], [[], joinEndpoints]);
  await reopened.close();
});

test('a removed node cannot start from its directory unless it joins again', async (t) => {
  const path = temporaryDirectory(t);
  const directory = await openDataDirectory(path, NODE);
  await directory.change({ removed: 12 });
  await directory.close();
  const { code, message } = await failToOpen(t, path);
  t.is(code, 'REMOVED');
  t.regex(message, /was removed from its cluster \(entry 12\): start it with --join/);

  const joinEndpoints = { peer: 'tcp://a:1', client: 'tcp://a:2', events: 'tcp://a:3' };
  const rejoined = await openDataDirectory(path, { ...NODE, joinEndpoints });
  t.is(rejoined.incarnation, directory.incarnation);
  t.deepEqual(rejoined.members, MEMBERS);
  await rejoined.close();
  await (await openDataDirectory(path, NODE)).close();
});

test('a format 1 identity, which has only node IDs, is upgraded when it is opened', async (t) => {
  const path = temporaryDirectory(t);
  const { incarnation, ...created } = await openDataDirectory(path, NODE);
  await created.close();
  const file = join(path, 'identity.json');
  const format1Identity = {
    format: 1,
    cluster: 'test',
    node: 3,
    incarnation,
    voters: [1, 2, 3],
    hasLog: true,
  };
  writeFileSync(file, JSON.stringify(format1Identity));

  const { code, message } = await failToOpen(t, path, {
    ...NODE,
    members: toInitialMembers([nodeEndpoints(3)]),
  });
  t.is(code, 'FOREIGN');
  t.regex(message, /of nodes 1, 2, 3, but the configuration has no endpoints for node 1/);
  const upgraded = await openDataDirectory(path, NODE);
  t.deepEqual([upgraded.members, upgraded.incarnation], [MEMBERS, incarnation]);
  await upgraded.close();
  t.like(JSON.parse(readFileSync(file, 'utf8')), { format: 2, members: MEMBERS });
  await (await openDataDirectory(path, { ...NODE, members: [] })).close();
});

test('a node does not start empty inside another node or when its data is one level too deep', async (t) => {
  const data = temporaryDirectory(t);
  const path = join(data, '3');
  await (await openDataDirectory(path, NODE)).close();

  const inside = await failToOpen(t, join(path, '3'));
  t.is(inside.code, 'FOREIGN');
  t.true(inside.message.includes(`set the data directory to its parent, ${data}`), inside.message);
  t.true((await failToOpen(t, join(path, 'wal', '3'))).message.includes(`its parent, ${data}`));

  cpSync(path, join(data, 'copy', '3', '3'), { recursive: true });
  const nested = await failToOpen(t, join(data, 'copy', '3'));
  t.regex(nested.message, /copy\/3 has no node data, but its subdirectory .*copy\/3\/3 does: move/);

  const above = temporaryDirectory(t);
  cpSync(path, join(above, 'data', '3'), { recursive: true });
  const beside = await failToOpen(t, join(above, '3'));
  t.true(beside.message.includes(`set the data directory to ${join(above, 'data')},`));
  t.false(existsSync(join(above, '3')));
  // Several clusters may keep their data side by side.
  await (await openDataDirectory(join(above, '3'), { ...NODE, cluster: 'other' })).close();
});

test('opening a path below a regular file fails with an error that includes the path', async (t) => {
  const path = temporaryDirectory(t);
  writeFileSync(join(path, 'file'), '');
  const { code, message } = await failToOpen(t, join(path, 'file', 'x'));
  t.is(code, 'IO');
  t.regex(message, /cannot create .*file\/x\/wal: ENOTDIR/);
});

/**
 * Calls `run` repeatedly with a disk that fails from its first operation on, then from its second,
 * and so on until no operation fails. Operations are counted once `isArmed` is set.
 */
async function failAtEachOperation(
  seeds: number,
  run: (fault: { isArmed: boolean; disk: () => MemoryDisk }, random: () => number) => Promise<void>,
): Promise<void> {
  for (let firstFailing = 1; ; firstFailing += 1) {
    let count = 0;
    for (let seed = 0; seed < seeds; seed += 1) {
      count = 0;
      const fault = () => {
        if (failing.isArmed) count += 1;
        return failing.isArmed && count >= firstFailing ? ('io' as const) : null;
      };
      const failing = { isArmed: false, disk: () => new MemoryDisk({ fault }) };
      await run(failing, seededRandom(firstFailing * 10 + seed));
    }
    if (count < firstFailing) return;
  }
}

/** Resolves to true if `work` succeeds, or false if it fails with a StorageError. */
function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    (error: unknown) => {
      if (!(error instanceof StorageError)) throw error;
      return false;
    },
  );
}

test('a first start can be repeated after a crash at any operation, and a later loss of the log is detected', async (t) => {
  let states = 0;
  await failAtEachOperation(2, async (failing, random) => {
    const [root, wal] = [failing.disk(), failing.disk()];
    failing.isArmed = true;
    await succeeds(ensureIdentity(root, wal, NODE, 1));
    const crash = { kept: random(), torn: 0 };
    const [crashedRoot, crashedWal] = [root.crash(random, crash), wal.crash(random, crash)];
    const owner = await ensureIdentity(crashedRoot, crashedWal, NODE, 2);
    const { store, last } = await openLog(crashedWal, { owner });
    t.is(last.index, 0);
    await store.commit([write(entries(1, 1, 'a'), hard(1))]);
    await store.close();
    states += 1;

    const openingWithoutLog = ensureIdentity(crashedRoot.restart(), new MemoryDisk(), NODE, 3);
    await t.throwsAsync(openingWithoutLog, { instanceOf: StorageError, code: 'CORRUPT' });
  });
  t.true(states > 25, `${states}`);
});

// /dev/full exists only on Linux.
(existsSync('/dev/full') ? test : test.skip)(
  'the lock is released if the pid cannot be written to it',
  async (t) => {
    const path = temporaryDirectory(t);
    symlinkSync('/dev/full', join(path, 'lock'));
    for (const _ of ['first', 'again']) t.not((await failToOpen(t, path)).code, 'LOCKED');
  },
);

const VERSION_1_NODE = { ...NODE, version: 1 };

async function readIdentityJson(root: MemoryDisk): Promise<Record<string, unknown>> {
  const file = await root.open('identity.json');
  return JSON.parse((await file.read(0, await file.size())).toString());
}

test('the identity keeps format 2 until the cluster enables a newer version', async (t) => {
  const [root, wal] = [new MemoryDisk(), new MemoryDisk()];
  const file = new IdentityFile(root, await ensureIdentity(root, wal, NODE, 7));
  t.like(await readIdentityJson(root), { format: 2, version: undefined });
  await file.change({ version: 2 });
  t.like(await readIdentityJson(root), { format: 3, version: 2, node: 3, incarnation: 7 });
  t.is((await ensureIdentity(root, wal, NODE, 8)).version, 2);
  const attempt = ensureIdentity(root, wal, VERSION_1_NODE, 8);
  const { code, message } = (await t.throwsAsync(attempt, {
    instanceOf: StorageError,
  })) as StorageError;
  t.is(code, 'TOO_NEW');
  t.regex(
    message,
    /requires cluster version 2, but this node supports at most version 1: remove the clusterVersion setting/,
  );
});

test('concurrent identity changes are all persisted', async (t) => {
  const [root, wal] = [new MemoryDisk(), new MemoryDisk()];
  const file = new IdentityFile(root, await ensureIdentity(root, wal, NODE, 7));
  await Promise.all([file.change({ version: 2 }), file.change({ removed: 9 })]);
  t.like(await readIdentityJson(root), { version: 2, removed: 9 });
});

test('the directory opens after a crash at any point of a format upgrade', async (t) => {
  const outcomes = new Set<string>();
  await failAtEachOperation(4, async (failing, random) => {
    const [root, wal] = [failing.disk(), new MemoryDisk()];
    const file = new IdentityFile(root, await ensureIdentity(root, wal, NODE, 7));
    failing.isArmed = true;
    const isChanged = await succeeds(file.change({ version: 2 }));
    const crashed = root.crash(random, { kept: random(), torn: 0 });
    const identity = await ensureIdentity(crashed, wal, NODE, 8);
    t.is(identity.incarnation, 7);
    if (isChanged) t.is(identity.version, 2);
    // An older version can open the directory until the new cluster version is stored, but not
    // afterwards.
    const older = ensureIdentity(crashed.restart(), wal, VERSION_1_NODE, 9);
    if (identity.version === 1) t.is((await older).incarnation, 7);
    else await t.throwsAsync(older, { instanceOf: StorageError, code: 'TOO_NEW' });
    outcomes.add(`${isChanged} ${identity.version}`);
  });
  t.true(outcomes.has('false 1') && outcomes.has('true 2'), [...outcomes].join());
});

test('a node is not created where a build deletes it, but existing data there opens', async (t) => {
  const top = temporaryDirectory(t);
  mkdirSync(join(top, '.next'));
  symlinkSync(join(top, '.next'), join(top, 'link'));
  for (const data of ['.next/standalone/data', 'node_modules/.cache', 'link/data']) {
    const opening = openDataDirectory(join(top, data, '1'), NODE);
    await t.throwsAsync(opening, { name: 'ConfigError', message: /set data to an absolute path/ });
  }
  t.deepEqual([readdirSync(top), readdirSync(join(top, '.next'))], [['.next', 'link'], []]);

  await (await openDataDirectory(join(top, 'app.next', '1'), NODE)).close();
  symlinkSync(join(top, 'app.next'), join(top, '.next', 'outside'));
  await (await openDataDirectory(join(top, '.next', 'outside', '2'), { ...NODE, node: 2 })).close();
  renameSync(join(top, 'app.next'), join(top, 'node_modules'));
  const existing = await openDataDirectory(join(top, 'node_modules', '1'), NODE);
  t.false(existing.isNew);
  await existing.close();
});
