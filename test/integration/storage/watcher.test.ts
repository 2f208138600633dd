import {
  closeSync,
  cpSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import { segmentName } from '../../../lib/storage/wal/segment.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { openLog } from '../../unit/storage/wal-fixture.ts';

const NODE = { cluster: 'test', node: 1, members: [] };
const SEGMENT = join('wal', segmentName(1));

/** Opens a directory and its log as a running node does. */
async function openWatched(t: ExecutionContext) {
  const root = join(temporaryDirectory(t), 'data', '1');
  const directory = await openDataDirectory(root, NODE);
  const { store } = await openLog(directory.walDisk, { owner: directory });
  const watcher = directory.watch();
  t.teardown(async () => {
    for (const resource of [watcher, store, directory]) await resource.close();
  });
  return { root, directory, watcher };
}

function replace(path: string): void {
  renameSync(path, `${path}.old`);
  cpSync(`${path}.old`, path, { recursive: true });
}

const LOSSES: Readonly<Record<string, (root: string) => void>> = {
  'its parent is moved': (root) => renameSync(dirname(root), `${dirname(root)}.old`),
  'it is replaced with a copy': replace,
  'its WAL directory is replaced': (root) => replace(join(root, 'wal')),
  'its snapshot directory is deleted': (root) =>
    rmSync(join(root, 'snapshots'), { recursive: true }),
  'its segment is deleted': (root) => rmSync(join(root, SEGMENT)),
  'its segment is replaced': (root) => replace(join(root, SEGMENT)),
  'its segment is truncated': (root) => truncateSync(join(root, SEGMENT)),
  'its lock file is deleted': (root) => rmSync(join(root, 'lock')),
  'its identity is deleted': (root) => rmSync(join(root, 'identity.json')),
};

for (const [condition, damage] of Object.entries(LOSSES)) {
  test(`the watcher reports a data directory as lost when ${condition}`, async (t) => {
    const { root, watcher } = await openWatched(t);
    watcher.close();
    t.is(await watcher.findLoss(), null);
    damage(root);
    t.regex((await watcher.findLoss())?.message ?? '', /while the node was running/);
  });
}

test("the watcher accepts the node's own changes, and tracks new segments", async (t) => {
  const { root, directory, watcher } = await openWatched(t);
  watcher.close();
  const { walDisk } = directory;
  await directory.change({ history: 7 });
  await (await walDisk.create('next.tmp')).close();
  await walDisk.rename('next.tmp', segmentName(2));
  await walDisk.remove(segmentName(1));
  t.is(await watcher.findLoss(), null);
  rmSync(join(root, 'wal', segmentName(2)));
  t.truthy(await watcher.findLoss());
});

test('a node writes no files into a directory that has replaced its own', async (t) => {
  const { root, directory, watcher } = await openWatched(t);
  replace(root);
  await t.throwsAsync(directory.walDisk.remove(segmentName(1)), { message: /was replaced/ });
  await t.throwsAsync(directory.change({ history: 7 }), { message: /was replaced/ });
  // The watcher's timer does not keep the process alive by itself.
  const keepAlive = setInterval(() => {}, 1000);
  await t.throwsAsync(watcher.lost, { code: 'IO' });
  clearInterval(keepAlive);
});

test('a starting node waits for the shared lock that an inspection tool holds', async (t) => {
  const root = join(temporaryDirectory(t), '1');
  await (await openDataDirectory(root, NODE)).close();
  const { tryLock } = createRequire(import.meta.url)('fs-native-extensions');
  const fd = openSync(join(root, 'lock'), 'r');
  t.true(tryLock(fd, { shared: true }));
  setTimeout(() => closeSync(fd), 200);
  await t.notThrowsAsync(async () => (await openDataDirectory(root, NODE)).close());
});

test('a new data directory is private, and an existing one is closed to other users', async (t) => {
  const { root } = await openWatched(t);
  for (const name of ['', ...readdirSync(root, { recursive: true, encoding: 'utf8' })]) {
    t.is(statSync(join(root, name)).mode & 0o077, 0, name);
  }
  const existing = join(temporaryDirectory(t), '1');
  mkdirSync(existing, 0o755);
  const groupBits = statSync(existing).mode & 0o070;
  await (await openDataDirectory(existing, NODE)).close();
  t.is(statSync(existing).mode & 0o077, groupBits);
});
