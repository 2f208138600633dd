import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';

export const MIB = 1 << 20;
/** Linux reports CPU time in ticks of this length on every architecture that Node.js supports. */
const TICK_MS = 10;

export type ProcessUsage = {
  /** Anonymous memory. It excludes the mapped pages of the database, which the kernel can evict. */
  readonly memoryMib: number;
  readonly files: number;
  readonly threads: number;
  readonly cpuMs: number;
};

/** Returns the resource usage of a process, or null if it is not running. */
export function readProcess(pid: number | null): ProcessUsage | null {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const field = (name: string): number =>
      Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0);
    const times = readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/.*\) /s, '').split(' ');
    return {
      memoryMib: Math.round(field('RssAnon') / 1024),
      files: readdirSync(`/proc/${pid}/fd`).length,
      threads: field('Threads'),
      cpuMs: (Number(times[11]) + Number(times[12])) * TICK_MS,
    };
  } catch {
    return null;
  }
}

/** Returns the usage of a process together with that of its child, if it has one. */
export function readProcessAndChild(pid: number | null, child: number | null): ProcessUsage | null {
  const [a, b] = [readProcess(pid), child === null ? null : readProcess(child)];
  if (a === null || b === null) return a;
  return {
    memoryMib: a.memoryMib + b.memoryMib,
    files: a.files + b.files,
    threads: a.threads + b.threads,
    cpuMs: a.cpuMs + b.cpuMs,
  };
}

/** A zombie is not running. An orphan stays one in a container whose first process does not reap it. */
export function isRunning(pid: number): boolean {
  try {
    return !/^State:\s+[ZX]/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
}

/** Whether a process has a file of a write-ahead log open, as a running node always has. */
export function hasOpenLog(pid: number): boolean {
  const isLog = (fd: string): boolean => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`).includes('/wal/');
    } catch {
      return false; // The file was closed meanwhile.
    }
  };
  try {
    return readdirSync(`/proc/${pid}/fd`).some(isLog);
  } catch {
    return false; // The process has exited.
  }
}

/** Returns the allocated size of a directory, whose files may disappear meanwhile. */
export async function measureDiskMib(directory: string): Promise<number> {
  let bytes = 0;
  for (const path of await readdir(directory, { recursive: true }).catch(() => [])) {
    bytes += ((await stat(join(directory, path)).catch(() => null))?.blocks ?? 0) * 512;
  }
  return Math.round(bytes / MIB);
}
