import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { eventually } from '../../support/wait.ts';
import type { ProcessCluster } from './cluster.ts';

const MAIN_URL = new URL('../../../lib/cli/main.js', import.meta.url);
/** The user and group `nobody`, who cannot use the blocks that ext4 keeps for root. */
const NOBODY = 65_534;

export type FileSystem = 'ext4' | 'tmpfs';

const succeeds = (command: string, ...args: string[]): boolean =>
  spawnSync(command, args).status === 0;

export function canMount(fileSystem: FileSystem): boolean {
  if (!succeeds('unshare', '--mount', 'true')) return false;
  const check = ['-e', 'fs.readFileSync(process.argv[1])', fileURLToPath(MAIN_URL)];
  if (spawnSync(process.execPath, check, { uid: NOBODY, gid: NOBODY }).status !== 0) return false;
  if (fileSystem === 'tmpfs') return true;
  return (
    existsSync('/dev/loop-control') && succeeds('losetup', '-f') && succeeds('mkfs.ext4', '-V')
  );
}

/** Appends to a file forever. It takes a freed block within a few milliseconds. */
const RUNAWAY_LOGGER = `
  const fd = fs.openSync(process.argv[1], 'a');
  const blocks = [Buffer.alloc(1 << 20), Buffer.alloc(4096)];
  process.stdin.on('end', process.exit).resume();
  setInterval(() => {
    for (const block of blocks) {
      try {
        while (fs.writeSync(fd, block) > 0);
      } catch {
        // The disk is full again.
      }
    }
  }, 2);
`;

/**
 * Mounts a small file system for a cluster that has not started, and makes its nodes run as an
 * ordinary user. The teardown removes both.
 *
 * @returns a function that lets a program of root fill the disk. It resolves to one that stops it.
 */
export function mountDisk(
  t: ExecutionContext,
  cluster: ProcessCluster,
  fileSystem: FileSystem,
  mibs = 128,
) {
  const { directory, data } = cluster;
  let stopLogger = async (): Promise<void> => {};
  t.teardown(async () => {
    await stopLogger();
    for (const id of cluster.ids) await cluster.kill(id).catch(() => {}); // It may not have started.
    spawnSync('umount', ['-l', data]);
    await cluster.close();
  });
  mkdirSync(data);
  if (fileSystem === 'ext4') {
    const image = join(directory, 'image');
    execFileSync('mkfs.ext4', ['-q', '-b', '4096', '-m', '5', image, `${mibs}m`]);
    execFileSync('mount', ['-o', 'loop', image, data]);
  } else execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mibs}m`, 'none', data]);
  chmodSync(data, 0o777);
  runAsNobody(cluster);

  return async (): Promise<() => Promise<void>> => {
    const logger = spawn(process.execPath, ['-e', RUNAWAY_LOGGER, join(data, 'syslog')]);
    const exited = once(logger, 'exit');
    stopLogger = async () => {
      logger.kill('SIGKILL');
      await exited;
    };
    await eventually(() => statfsSync(data).bavail === 0);
    return stopLogger;
  };
}

function runAsNobody(cluster: ProcessCluster): void {
  const path = join(cluster.directory, 'as-nobody.mjs');
  const drop = `process.setgroups([]); process.setgid(${NOBODY}); process.setuid(${NOBODY});`;
  writeFileSync(path, `${drop} await import('${MAIN_URL}');`);
  chmodSync(cluster.directory, 0o755);
  chmodSync(cluster.configFile, 0o644);
  for (const id of cluster.ids) cluster.setBinary(id, path);
}
