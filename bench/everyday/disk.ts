/**
 * Counts the bytes and flushes that reach a disk, by giving a system an ext4 loop device of its own.
 * /proc/PID/io counts whole folios, and so overstates small writes to a preallocated log many times.
 * The mounts are in a namespace that ends with the benchmark, even if that is killed.
 */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, readFileSync, readlinkSync, rmSync, statfsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { BenchError } from '../../lib/cli/bench/errors.ts';

const PARENT_NAMESPACE = 'BENCH_PARENT_MOUNT_NAMESPACE';
const UNSHARE = ['--pdeathsig', 'TERM', 'unshare', '--mount'];
/** An image is kept in memory if this much is free there, so that other users of the disk do not matter. */
const SHARED_MEMORY_BYTES_MIN = 12 * 2 ** 30;
/** The options keep ext4 from initializing its tables in the background, which would count as writes. */
const MOUNT_SCRIPT = `truncate -s 16G "$1"
mkfs.ext4 -q -T largefile -E lazy_journal_init=1 "$1"
mount -o loop,discard,noinit_itable "$1" "$2"
findmnt -no SOURCE "$2"`;
const SECTOR_KB = 0.512;
/** The positions of two fields in /sys/block/DEVICE/stat. */
const [WRITTEN_SECTORS, FLUSHES] = [6, 15];

const run = promisify(execFile);
const readNamespace = (): string => readlinkSync('/proc/self/ns/mnt');

export type Disk = {
  readCounters(): { readonly diskKb: number; readonly flushes: number };
  /** Writes the page cache back. */
  sync(): Promise<unknown>;
  close(): void;
};

/** The disk of a system whose writes are not counted. */
export const UNCOUNTED_DISK: Disk = {
  readCounters: () => ({ diskKb: Number.NaN, flushes: Number.NaN }),
  sync: async () => {},
  close() {},
};

export function hasOwnMounts(): boolean {
  const parent = process.env[PARENT_NAMESPACE];
  return parent !== undefined && parent !== readNamespace();
}

export function canHaveOwnMounts(): boolean {
  return existsSync('/dev/loop-control') && spawnSync('setpriv', [...UNSHARE, 'true']).status === 0;
}

/** Runs this program again in a new mount namespace, and returns its exit code. */
export function rerunWithOwnMounts(): number {
  const env = { ...process.env, [PARENT_NAMESPACE]: readNamespace() };
  const args = [...UNSHARE, process.execPath, ...process.argv.slice(1)];
  return spawnSync('setpriv', args, { stdio: 'inherit', env }).status ?? 1;
}

/** Mounts a new file system on `directory`. Without a namespace of its own, it mounts nothing. */
export async function mountDisk(directory: string): Promise<Disk> {
  if (!hasOwnMounts()) return UNCOUNTED_DISK;
  const image = chooseImagePath(directory);
  const { stdout } = await run('sh', ['-ec', MOUNT_SCRIPT, 'sh', image, directory])
    .catch((error: Error) => {
      throw new BenchError(`cannot mount a loop device on ${directory}: ${error.message}`);
    })
    .finally(() => rmSync(image, { force: true }));
  const statPath = `/sys/block/${basename(stdout.trim())}/stat`;
  return {
    readCounters() {
      const fields = readFileSync(statPath, 'utf8').trim().split(/\s+/);
      return {
        diskKb: Number(fields[WRITTEN_SECTORS]) * SECTOR_KB,
        flushes: Number(fields[FLUSHES]),
      };
    },
    sync: () => run('sync', ['-f', directory]),
    close: () => void spawnSync('umount', ['-l', directory]),
  };
}

function chooseImagePath(directory: string): string {
  const { bavail, bsize } = statfsSync('/dev/shm');
  if (bavail * bsize < SHARED_MEMORY_BYTES_MIN) return `${directory}.img`;
  return join('/dev/shm', `raftmq-bench-${process.pid}-${basename(directory)}.img`);
}

/** Returns the space that the files in `directory` occupy. */
export async function measureFilesMb(directory: string): Promise<number> {
  return Number.parseInt((await run('du', ['-sB1000000', directory])).stdout, 10);
}
