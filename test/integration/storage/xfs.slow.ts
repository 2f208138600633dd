import { spawnSync } from 'node:child_process';
import { mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { measureSpace } from '../../../lib/server/disk/budget.ts';
import { createNodeSpace } from '../../../lib/server/disk/node-space.ts';
import { realDisk } from '../../../lib/storage/fs/node-disk.ts';
import { TEMP_SNAPSHOT_FILE } from '../../../lib/storage/snapshot/format.ts';
import { leavingSpace, Volume } from '../../../lib/storage/space/volume.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const MIB = 1 << 20;
/** XFS doubles the blocks of a growing file at each power of two. */
const FILE_MIB = 40;
const CHUNK = Buffer.alloc(MIB, 1);

const cwd = temporaryDirectory({
  teardown: (remove) =>
    process.once('exit', () => {
      spawnSync('umount', ['-l', 'disk'], { cwd });
      remove();
    }),
});
const path = join(cwd, 'disk');
const MOUNT = 'mkdir disk; truncate -s 320M image; mkfs.xfs -q image; mount -o loop image disk';
const isMounted = spawnSync('sh', ['-ec', MOUNT], { cwd }).status === 0;
const xfsTest = testIf(isMounted, 'root, a loop device and mkfs.xfs', { isSerial: true });

xfsTest("a node's space on XFS stays the same while its database grows", async (t) => {
  mkdirSync(join(path, 'db'));
  const space = createNodeSpace(path, { quotaBytes: 0 });
  const before = measureSpace(space.measure());
  const file = await realDisk(join(path, 'db')).create('data.mdb');
  t.teardown(() => file.close());
  for (let i = 0; i < FILE_MIB; i += 1) file.write(i * MIB, [CHUNK]);
  const after = measureSpace(space.measure());
  t.true(Math.abs(after - before) < 2 * MIB, `from ${before} to ${after} bytes`);
});

xfsTest(
  'a snapshot that is being written on XFS takes no more space than its length',
  async (t) => {
    const file = await leavingSpace(realDisk(path), new Volume(path)).create(TEMP_SNAPSHOT_FILE);
    t.teardown(() => file.close());
    for (let i = 0; i < FILE_MIB; i += 1) file.write(i * MIB, [CHUNK]);
    // A write within the file must not shorten it.
    file.write(0, [CHUNK]);
    const { size, blocks } = statSync(join(path, TEMP_SNAPSHOT_FILE));
    t.deepEqual([size / MIB, Math.round((512 * blocks) / MIB)], [FILE_MIB, FILE_MIB]);
  },
);
