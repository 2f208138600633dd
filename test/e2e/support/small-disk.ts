import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { ExecutionContext } from 'ava';
import { testIf } from '../../support/prerequisite.ts';
import type { ProcessCluster } from './cluster.ts';

const canMount =
  spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'none', tmpdir()]).status === 0;

export const smallDiskTest = testIf(canMount, 'root on Linux, to mount a tmpfs', {
  isSerial: true,
});

/** Mounts a tmpfs at `disk` for a cluster that has not started. The teardown removes both. */
export function mountSmallDisk(
  t: ExecutionContext,
  cluster: ProcessCluster,
  disk: string,
  mebibytes: number,
): void {
  t.teardown(async () => {
    for (const id of cluster.ids) await cluster.kill(id).catch(() => {}); // It may not have started.
    spawnSync('umount', ['-l', disk]);
    await cluster.close();
  });
  mkdirSync(disk, { recursive: true });
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'none', disk]);
}
