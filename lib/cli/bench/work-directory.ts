import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { throwConfigError } from '../../util/config-errors.ts';
import { detectFileSystem } from './host-info.ts';

/**
 * Creates a temporary directory in `parent` for one benchmark run. It also removes the directories
 * of earlier runs that were killed before they could clean up.
 *
 * @throws {ConfigError} if `parent` is not a writable directory on a disk.
 */
export function createWorkDirectory(parent: string): string {
  validateParent(parent);
  try {
    for (const name of readdirSync(parent)) {
      const pid = Number(/^\.raftmq-bench-(\d+)-/.exec(name)?.[1] ?? process.pid);
      if (!isProcessAlive(pid)) removeWorkDirectory(join(parent, name));
    }
    return mkdtempSync(join(resolve(parent), `.raftmq-bench-${process.pid}-`));
  } catch (error) {
    throwConfigError(
      `--data ${parent}: cannot create a work directory: ${(error as Error).message}`,
    );
  }
}

export function removeWorkDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}

function isProcessAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

function validateParent(parent: string): void {
  if (!statSync(parent, { throwIfNoEntry: false })?.isDirectory()) {
    throwConfigError(`--data ${parent}: no such directory`);
  }
  const fileSystem = detectFileSystem(parent);
  if (fileSystem === 'tmpfs' || fileSystem === 'ramfs') {
    throwConfigError(
      `--data ${parent}: ${fileSystem} is an in-memory file system, where fsync costs nothing; choose a directory on a disk`,
    );
  }
}
