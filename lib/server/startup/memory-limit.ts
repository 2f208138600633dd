import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';

/** The memory that this process may use. */
export type MemoryLimit = {
  readonly bytes: number;
  /** The reason why a lower limit may have been missed, or null. */
  readonly problem: string | null;
};

/**
 * Returns the lowest of the host's memory and the limits of the process's cgroup and its ancestors.
 *
 * `process.constrainedMemory` alone is not enough. It ignores the ancestors, such as a systemd slice,
 * and on cgroup v1 it mistakes a reservation (`docker run --memory-reservation`) for a limit.
 *
 * @param reported Without a limit, it is 0 or huge.
 */
export function readMemoryLimit(
  readFile = (path: string): string => readFileSync(path, 'utf8'),
  reported = process.constrainedMemory(),
): MemoryLimit {
  let problem: string | null = null;
  const read = (path: string): string => {
    try {
      return readFile(path);
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // A file is missing if the controller is disabled, or if the cgroup is outside the container.
      if (code !== 'ENOENT') problem ??= message;
      return '';
    }
  };
  const { isV1, directories } = listCgroups(read('/proc/self/cgroup'));
  // Without a limit, a file holds `max` or a huge number.
  const readAll = (file: string): readonly number[] =>
    directories.map((directory) => Number(read(join(directory, file))) || Infinity);
  const limits = (isV1 ? ['memory.limit_in_bytes'] : ['memory.max', 'memory.high']).flatMap(
    readAll,
  );
  const isReservation = isV1 && readAll('memory.soft_limit_in_bytes').includes(reported);
  if (reported > 0 && !isReservation) limits.push(reported);
  return { bytes: Math.min(totalmem(), ...limits), problem };
}

/**
 * Lists the directories of the process's memory cgroup and its ancestors.
 *
 * @param text The content of /proc/self/cgroup, whose lines are `ID:CONTROLLERS:PATH`.
 */
function listCgroups(text: string): { isV1: boolean; directories: readonly string[] } {
  const v1Path = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(text)?.[1];
  const isV1 = v1Path !== undefined;
  const root = isV1 ? '/sys/fs/cgroup/memory' : '/sys/fs/cgroup';
  const names = (v1Path ?? /^0::(.*)$/m.exec(text)?.[1])?.replace(/\/$/, '').split('/') ?? [];
  return { isV1, directories: names.map((_, i) => join(root, ...names.slice(0, i + 1))) };
}
