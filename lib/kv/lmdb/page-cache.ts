import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { attempt } from '../../util/attempt.ts';
import { openDescriptor } from './file-checks.ts';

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
  /** Explains to the operator why an ID is null. */
  readonly problem?: string;
};

const BOOT_ID_PATH = '/proc/sys/kernel/random/boot_id';

/** @param directory Must exist. */
export function readPageCacheId(directory: string): PageCacheId {
  // Without an ID, only a cleanly closed database is trusted. That slows startup, but is safe.
  const problems: string[] = [];
  const read = (name: string, readId: () => string): string | null => {
    try {
      return readId() || null;
    } catch (error) {
      problems.push(`the ${name} ID is unavailable (${(error as Error).message})`);
      return null;
    }
  };
  const ids = {
    boot: read('boot', readBootId),
    mount: read('mount', () => readMountId(directory)),
  };
  return problems.length === 0 ? ids : { ...ids, problem: problems.join(', and ') };
}

function readBootId(): string {
  if (process.platform === 'darwin')
    return execFileSync('sysctl', ['-n', 'kern.bootsessionuuid'], { encoding: 'utf8' }).trim();
  if (existsSync('/proc/self') && !existsSync('/proc/sys'))
    throw new Error('/proc/sys is hidden; if a systemd unit sets ProcSubset=pid, remove that line');
  return readFileSync(BOOT_ID_PATH, 'utf8').trim();
}

/** @throws if nothing identifies the mount. */
function readMountId(directory: string): string {
  if (process.platform === 'darwin') {
    // The system data volume stays mounted until the host shuts down.
    if (statSync(directory).dev === statSync('/private/var/db').dev) return 'system';
    throw new Error('macOS identifies only the system data volume');
  }
  const mount = findMount(directory);
  // The files on a tmpfs do not outlive its mount.
  if (mount.type === 'tmpfs') return 'memory';
  const entry = findSysfsEntry(mount);
  // Mount IDs are reused within a boot, but the inode numbers of sysfs entries are not.
  if (entry !== null) return `${entry} ${statSync(entry).ino}`;
  // The root file system of PID 1, such as a container's writable layer, stays mounted while it runs.
  if (isRootOfInit(mount)) return `root of ${readInitStartTime()}`;
  throw new Error(
    `/sys has no readable entry for the ${mount.type} file system on device ${mount.device}`,
  );
}

type Mount = {
  readonly id: string;
  readonly device: string;
  readonly point: string;
  readonly type: string;
  readonly source: string;
};

function findMount(directory: string): Mount {
  using file = openDescriptor(directory, 'r');
  const info = readFileSync(`/proc/self/fdinfo/${file.fd}`, 'utf8');
  const [, id] = /^mnt_id:\s*(\d+)$/m.exec(info) ?? [];
  const mount = readMounts('self').find((candidate) => candidate.id === id);
  if (mount === undefined) throw new Error('/proc/self/mountinfo does not list the mount');
  return mount;
}

function readMounts(pid: 'self' | 1): readonly Mount[] {
  const lines = readFileSync(`/proc/${pid}/mountinfo`, 'utf8').trim().split('\n');
  return lines.map((line) => {
    // ID PARENT MAJOR:MINOR ROOT POINT OPTIONS ... - TYPE SOURCE OPTIONS
    const [mountFields = '', volumeFields = ''] = line.split(' - ');
    const [id = '', , device = '', , point = ''] = mountFields.split(' ');
    const [type = '', source = ''] = volumeFields.split(' ');
    return { id, device, point, type, source };
  });
}

/**
 * Finds the sysfs entry that exists only for the lifetime of this mount. Returns null if there is
 * none. An unreadable directory is skipped, because only root may read some, such as /sys/fs/bpf.
 */
function findSysfsEntry({ device, source }: Mount): string | null {
  if (device.startsWith('0:')) {
    const disk = findDiskName(source);
    // Try btrfs first, then file systems such as NFS and FUSE.
    const btrfs = disk === null ? [] : pathsUnder('/sys/fs/btrfs', `devices/${disk}`);
    return [...btrfs, `/sys/class/bdi/${device}`].find(existsSync) ?? null;
  }
  const disk = attempt(() => basename(realpathSync(`/sys/dev/block/${device}`)));
  return (disk === null ? [] : pathsUnder('/sys/fs', disk)).find(existsSync) ?? null;
}

/**
 * Returns the kernel's name for the block device at `source`. Containers and units with
 * `PrivateDevices=` have no disks in /dev, so the name is then looked up in sysfs.
 */
function findDiskName(source: string): string | null {
  if (existsSync(source)) return basename(realpathSync(source));
  const isSource = (name: string): boolean => {
    const mapped = attempt(() => readFileSync(`/sys/class/block/${name}/dm/name`, 'utf8').trim());
    return source === `/dev/${name}` || (mapped !== null && source === `/dev/mapper/${mapped}`);
  };
  return listIfReadable('/sys/class/block').find(isSource) ?? null;
}

function pathsUnder(directory: string, path: string): readonly string[] {
  return listIfReadable(directory).map((name) => `${directory}/${name}/${path}`);
}

function listIfReadable(directory: string): readonly string[] {
  return attempt(() => readdirSync(directory)) ?? [];
}

/** A service can have a root of its own, as with `RootImage=`, which is mounted at each start. */
function isRootOfInit({ device, point }: Mount): boolean {
  if (point !== '/') return false;
  const mounts = attempt(() => readMounts(1)) ?? [];
  return mounts.some((mount) => mount.point === '/' && mount.device === device);
}

/**
 * Returns the start time of PID 1 in ticks since boot. The command name in parentheses may contain
 * any character, so parsing starts after it.
 */
function readInitStartTime(): string {
  const text = readFileSync('/proc/1/stat', 'utf8');
  return text.slice(text.lastIndexOf(')') + 2).split(' ')[19] as string;
}
