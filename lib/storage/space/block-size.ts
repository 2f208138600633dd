import { execFileSync } from 'node:child_process';
import type { StatsFs } from 'node:fs';

/** No file system that reports a `bsize` up to this counts its blocks in another unit. */
const USUAL_BLOCK_BYTES = 4096;

/**
 * Returns the size of the blocks that `statfs` counts. That is `frsize`, which Node.js does not
 * report. It usually equals `bsize`, but FUSE and virtiofs may give their preferred I/O size there,
 * such as 1 MiB on the bind mounts of Docker Desktop. The size is then derived from what `df` reports.
 */
export function findBlockBytes(
  path: string,
  { bsize, blocks }: Pick<StatsFs, 'bsize' | 'blocks'>,
  df: (path: string) => string = runDf,
): number {
  if (bsize <= USUAL_BLOCK_BYTES) return bsize;
  try {
    // The name of the file system may contain spaces, so the columns are found by their form.
    const kibibytes = Number(/\s(\d+)\s+\d+\s+-?\d+\s+\d+%/.exec(df(path))?.[1]);
    return kibibytes > 0 ? 2 ** Math.round(Math.log2((kibibytes * 1024) / blocks)) : bsize;
  } catch {
    // A minimal container image has no `df`.
    return bsize;
  }
}

function runDf(path: string): string {
  return execFileSync('df', ['-Pk', '--', path], {
    encoding: 'utf8',
    stdio: 'pipe',
    timeout: 2000,
  });
}
