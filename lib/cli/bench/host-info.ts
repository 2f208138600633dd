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

const BLOCK_BYTES = 4096;
const BLOCKS = 256;
const SYNCS = 200;

/** What figures depend on besides the program: this machine, and the disk that holds `directory`. Takes 0.2 s. */
export function machineLine(directory: string): string {
  const all = cpus();
  return [
    `${all.length} cores ${all[0]?.model.trim() ?? 'unknown'}`,
    `Node ${process.version.slice(1)}`,
    `${type()} ${release()} ${process.arch}`,
    fileSystemOf(directory),
    `fdatasync ${measureSync(join(directory, 'sync-probe')).toFixed(2)} ms (p50)`,
  ].join(', ');
}

/** What statfs(2) calls them. */
const FILE_SYSTEMS: Readonly<Record<number, string>> = {
  26: 'apfs',
  61267: 'ext4',
  1481003842: 'xfs',
  2435016766: 'btrfs',
  2035054128: 'overlay',
  16914836: 'tmpfs',
  2240043254: 'ramfs',
};

export function fileSystemOf(directory: string): string {
  const { type: number } = statfsSync(directory);
  return FILE_SYSTEMS[number] ?? `file system 0x${number.toString(16)}`;
}

/** Median of writing 4 KiB into a file that is there already, and syncing it, in ms. */
function measureSync(path: string): number {
  const block = Buffer.alloc(BLOCK_BYTES, 'x');
  const fd = openSync(path, 'wx');
  try {
    for (let i = 0; i < BLOCKS; i++) writeSync(fd, block, 0, BLOCK_BYTES, i * BLOCK_BYTES);
    fsyncSync(fd);
    const times = Array.from({ length: SYNCS }, (_, i) => {
      const startedAt = performance.now();
      writeSync(fd, block, 0, BLOCK_BYTES, (i % BLOCKS) * BLOCK_BYTES);
      fdatasyncSync(fd);
      return performance.now() - startedAt;
    });
    return times.sort((a, b) => a - b)[SYNCS / 2] as number;
  } finally {
    closeSync(fd);
    rmSync(path);
  }
}

/**
 * Processor time that a process has taken so far, all its threads together, in µs (proc(5), schedstat).
 * NaN if the system does not tell, or there is no such process: a cluster whose node has ended says so itself.
 */
export function processorMicros(pid: number | undefined): number {
  const tasks = `/proc/${pid}/task`;
  try {
    const nanos = readdirSync(tasks).map((task) => {
      return Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, 'utf8'), 10);
    });
    return nanos.reduce((sum, one) => sum + one, 0) / 1000;
  } catch {
    return Number.NaN;
  }
}

/**
 * Memory of a process, in bytes (proc(5), status). `resident` is all of it that is in memory, pages of files
 * that it has mapped included, such as those of its database; `own` is without them. NaN as above.
 */
export function memoryOf(pid: number | undefined): { resident: number; own: number } {
  let text = '';
  try {
    text = readFileSync(`/proc/${pid}/status`, 'utf8');
  } catch {
    // no such process, or no such system
  }
  const field = (name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(text)?.[1]) * 1024;
  return { resident: field('VmRSS'), own: field('RssAnon') };
}
