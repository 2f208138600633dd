import { execFileSync } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename } from 'node:path';

/**
 * Names the page cache that files in a directory are written to. As long as both names are the same
 * nothing of it can have been lost; null where the system has no such name.
 */
export type PageCacheId = {
  /** This run of the operating system. */
  readonly boot: string | null;
  /** This mount of the volume: what was not written out is gone when it is mounted again. */
  readonly mount: string | null;
};

/** @param directory that exists. */
export function readPageCacheId(directory: string): PageCacheId {
  // Without a name nothing is trusted that was not closed cleanly: slower to start, never wrong.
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
    // the volume that the system itself writes to stays mounted as long as it runs
    return statSync(directory).dev === statSync('/private/var/db').dev ? 'system' : null;
  }
  const mount = findMount(directory);
  // gone with its mount, files and all
  if (mount.type === 'tmpfs') return 'memory';
  const entry = findSysfsEntry(mount);
  // numbers of such entries are not given twice in one run of the system; those of mounts are
  if (entry !== null) return `${entry} ${statSync(entry).ino}`;
  // such as a container's own layer: it stays as long as the first process does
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

/** What the kernel shows in /sys of this one mount of a volume, and removes with it; null if nothing. */
function findSysfsEntry({ device, source }: Mount): string | null {
  if (device.startsWith('0:')) {
    const disk = orNull(() => basename(realpathSync(source)));
    return (
      // btrfs; then NFS, FUSE and others of the kind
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

/** In ticks since the boot. Its name, in parentheses, may hold anything. */
function readInitStartTime(): string {
  const text = readFileSync('/proc/1/stat', 'utf8');
  return text.slice(text.lastIndexOf(')') + 2).split(' ')[19] as string;
}
