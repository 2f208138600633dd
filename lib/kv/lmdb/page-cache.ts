import { execFileSync } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename } from 'node:path';

/**
 * Identifies the OS page cache that holds the files of a directory. While both IDs stay the same,
 * no unsynced write can have been lost. An ID is null if the system does not provide it.
 */
export type PageCacheId = {
  /** Identifies this boot of the operating system. */
  readonly boot: string | null;
  /**
   * Identifies this mount of the volume. Unsynced writes may be lost when a volume is remounted.
   */
  readonly mount: string | null;
};

/** @param directory Must exist. */
export function readPageCacheId(directory: string): PageCacheId {
  // Without an ID, only a cleanly closed database is trusted. That slows startup, but is safe.
  return { boot: orNull(readBootId), mount: orNull(() => readMountId(directory)) };
}

function orNull(read: () => string | null): string | null {
  try {
    return read() || null;
  } catch {
    return null;
  }
}

function readBootId(): string {
  return process.platform === 'darwin'
    ? execFileSync('sysctl', ['-n', 'kern.bootsessionuuid'], { encoding: 'utf8' }).trim()
    : readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
}

function readMountId(directory: string): string | null {
  if (process.platform === 'darwin') {
    // The system data volume stays mounted until the host shuts down.
    return statSync(directory).dev === statSync('/private/var/db').dev ? 'system' : null;
  }
  const mount = findMount(directory);
  // The files on a tmpfs do not outlive its mount.
  if (mount.type === 'tmpfs') return 'memory';
  const entry = findSysfsEntry(mount);
  // Mount IDs are reused within a boot, but the inode numbers of sysfs entries are not.
  if (entry !== null) return `${entry} ${statSync(entry).ino}`;
  // A root file system, such as a container's writable layer, stays mounted as long as PID 1 runs.
  return mount.point === '/' ? `root of ${readInitStartTime()}` : null;
}

type Mount = {
  readonly device: string;
  readonly point: string;
  readonly type: string;
  readonly source: string;
};

function findMount(directory: string): Mount {
  const fd = openSync(directory, 'r');
  try {
    const [, id] = /^mnt_id:\s*(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8')) ?? [];
    const lines = readFileSync('/proc/self/mountinfo', 'utf8').split('\n');
    const line = lines.find((text) => text.startsWith(`${id} `)) ?? '';
    // ID PARENT MAJOR:MINOR ROOT POINT OPTIONS ... - TYPE SOURCE OPTIONS
    const [mountFields = '', volumeFields = ''] = line.split(' - ');
    const [, , device = '', , point = ''] = mountFields.split(' ');
    const [type = '', source = ''] = volumeFields.split(' ');
    return { device, point, type, source };
  } finally {
    closeSync(fd);
  }
}

/**
 * Finds the sysfs entry that exists only for the lifetime of this mount. Returns null if there is
 * none.
 */
function findSysfsEntry({ device, source }: Mount): string | null {
  if (device.startsWith('0:')) {
    const disk = orNull(() => basename(realpathSync(source)));
    return (
      // Try btrfs first, then file systems such as NFS and FUSE.
      (disk && firstExisting(pathsUnder('/sys/fs/btrfs', `devices/${disk}`))) ??
      firstExisting([`/sys/class/bdi/${device}`])
    );
  }
  const disk = basename(realpathSync(`/sys/dev/block/${device}`));
  return firstExisting(pathsUnder('/sys/fs', disk));
}

function pathsUnder(directory: string, path: string): readonly string[] {
  return readdirSync(directory).map((name) => `${directory}/${name}/${path}`);
}

function firstExisting(paths: readonly string[]): string | null {
  return paths.find((path) => statSync(path, { throwIfNoEntry: false }) !== undefined) ?? null;
}

/**
 * Returns the start time of PID 1 in ticks since boot. The command name in parentheses may contain
 * any character, so parsing starts after it.
 */
function readInitStartTime(): string {
  const text = readFileSync('/proc/1/stat', 'utf8');
  return text.slice(text.lastIndexOf(')') + 2).split(' ')[19] as string;
}
