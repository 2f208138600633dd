import {
  closeSync,
  fdatasyncSync,
  fsyncSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeSync,
} from 'node:fs';
import { cpus, release, type } from 'node:os';
import { join } from 'node:path';
import { attempt } from '../../util/attempt.ts';

const BLOCK_BYTES = 4096;
const PROBE_FILE_BLOCKS = 256;
const SYNC_SAMPLES = 200;

/**
 * Describes the host and the disk that holds `directory`. Blocks while it measures fsync latency.
 */
export function describeHost(directory: string): string {
  const cores = cpus();
  return [
    `${cores.length} cores ${cores[0]?.model.trim() ?? 'unknown'}`,
    `Node ${process.version.slice(1)}`,
    `${type()} ${release()} ${process.arch}`,
    detectFileSystem(directory),
    `fdatasync ${measureSyncLatency(join(directory, 'sync-probe')).toFixed(2)} ms (p50)`,
  ].join(', ');
}

/** File system names by the type number that statfs(2) returns. */
const FILE_SYSTEMS: Readonly<Record<number, string>> = {
  26: 'apfs',
  61267: 'ext4',
  1481003842: 'xfs',
  2435016766: 'btrfs',
  2035054128: 'overlay',
  16914836: 'tmpfs',
  2240043254: 'ramfs',
};

export function detectFileSystem(directory: string): string {
  const { type: magic } = statfsSync(directory);
  return FILE_SYSTEMS[magic] ?? `file system 0x${magic.toString(16)}`;
}

/** Returns the median time in ms to overwrite and sync a 4 KiB block of an existing file. */
function measureSyncLatency(path: string): number {
  const block = Buffer.alloc(BLOCK_BYTES, 'x');
  const fd = openSync(path, 'wx');
  try {
    for (let i = 0; i < PROBE_FILE_BLOCKS; i++)
      writeSync(fd, block, 0, BLOCK_BYTES, i * BLOCK_BYTES);
    fsyncSync(fd);
    const latenciesMs = Array.from({ length: SYNC_SAMPLES }, (_, i) => {
      const startedAt = performance.now();
      writeSync(fd, block, 0, BLOCK_BYTES, (i % PROBE_FILE_BLOCKS) * BLOCK_BYTES);
      fdatasyncSync(fd);
      return performance.now() - startedAt;
    });
    return latenciesMs.sort((a, b) => a - b)[SYNC_SAMPLES / 2] as number;
  } finally {
    closeSync(fd);
    rmSync(path);
  }
}

/**
 * Returns the total CPU time of all threads of a process in µs, from /proc/PID/task/TID/schedstat.
 * Returns NaN if the process has exited or the platform has no /proc.
 */
export function readCpuMicros(pid: number | undefined): number {
  const tasks = `/proc/${pid}/task`;
  const readNanos = (task: string): number =>
    Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, 'utf8'), 10);
  const nanos = attempt(() => readdirSync(tasks).map(readNanos));
  if (nanos === null) return Number.NaN;
  return nanos.reduce((sum, threadNanos) => sum + threadNanos, 0) / 1000;
}
