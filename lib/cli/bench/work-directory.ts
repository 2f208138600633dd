import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { refuse } from '../../kit/refuse.ts';
import { fileSystemOf } from './host-info.ts';

/** Why there are no figures: what was to be measured did not start, ended or stood still. No bug of the bench. */
export class BenchFault extends Error {
  override readonly name = 'BenchFault';
}

/**
 * A directory in which a bench takes place.
 *
 * @throws {ConfigError} if `parent` is no directory to write to, or is not on a disk.
 */
export function makeSite(parent: string): string {
  const problem = problemWith(parent);
  if (problem !== null) refuse(`--data ${parent}: ${problem}`);
  try {
    // a bench that was killed could remove nothing
    for (const name of readdirSync(parent)) {
      const pid = Number(/^\.raftmq-bench-(\d+)-/.exec(name)?.[1] ?? process.pid);
      if (!isAlive(pid)) removeSite(join(parent, name));
    }
    return mkdtempSync(join(resolve(parent), `.raftmq-bench-${process.pid}-`));
  } catch (error) {
    refuse(`--data ${parent}: no directory can be made there: ${(error as Error).message}`);
  }
}

export function removeSite(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (reason) {
    // of another user, but there
    return (reason as NodeJS.ErrnoException).code === 'EPERM';
  }
}

function problemWith(parent: string): string | null {
  if (!statSync(parent, { throwIfNoEntry: false })?.isDirectory())
    return 'there is no such directory';
  const name = fileSystemOf(parent);
  if (name !== 'tmpfs' && name !== 'ramfs') return null;
  return `${name} is memory, where syncing costs nothing; name a directory on a disk`;
}
