import { existsSync, readdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { listNodeSnapshots } from '../../../lib/tools/doctor/check-snapshots.ts';
import { NO_PROGRESS } from '../../../lib/tools/progress.ts';
import { copyTemplate } from './node-directory.ts';

/** Returns a node's directory, its snapshot, and the path that a snapshot of another entry would have. */
async function createNode(t: ExecutionContext) {
  const root = await copyTemplate(t, 'compacted');
  const [name = ''] = readdirSync(join(root, 'snapshots'));
  const pathAt = (index: number) =>
    join(root, 'snapshots', index.toString(16).padStart(name.indexOf('-'), '0')) +
    name.slice(name.indexOf('-'));
  return { root, name, path: join(root, 'snapshots', name), pathAt };
}

test('the snapshots of a running node are listed although it replaces one meanwhile', async (t) => {
  const { root, name, path, pathAt } = await createNode(t);
  renameSync(path, pathAt(2));
  // The second snapshot is replaced while the first is read.
  writeFileSync(pathAt(1), Buffer.alloc(4096));
  const advance = () => existsSync(pathAt(2)) && renameSync(pathAt(2), path);
  const { snapshotFiles } = await listNodeSnapshots(root, null, { ...NO_PROGRESS, advance });
  t.deepEqual(
    snapshotFiles.map((file) => file.name),
    [name],
  );
});

test('a snapshot that is a broken symbolic link fails the listing', async (t) => {
  const { root, pathAt } = await createNode(t);
  symlinkSync(join(root, 'missing'), pathAt(1));
  await t.throwsAsync(listNodeSnapshots(root, null), { code: 'IO', message: /ENOENT/ });
});
