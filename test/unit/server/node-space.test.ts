import { execFileSync } from 'node:child_process';
import { mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createNodeSpace } from '../../../lib/server/disk/node-space.ts';
import { testOnLinux } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const MIB = 1 << 20;

testOnLinux(
  "a node's space includes the blocks beyond the end of its files, and their holes",
  (t) => {
    const directory = temporaryDirectory(t);
    for (const part of ['wal', 'db', 'snapshots']) {
      const [growing, sparse] = [join(directory, part, 'growing'), join(directory, part, 'sparse')];
      mkdirSync(join(directory, part));
      for (const file of [growing, sparse]) writeFileSync(file, 'x');
      // XFS does this by itself.
      execFileSync('fallocate', ['--keep-size', '--length', `${MIB}`, growing]);
      truncateSync(sparse, 2 * MIB);
    }
    const { log, database, snapshots } = createNodeSpace(directory, { quotaBytes: 0 }).measure();
    t.deepEqual(
      [log, database, snapshots].map((bytes) => Math.round(bytes / MIB)),
      [3, 3, 3],
    );
  },
);
