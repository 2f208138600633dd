import { readFileSync } from 'node:fs';
import { attempt } from '../lib/util/attempt.ts';

/**
 * Returns the memory use of a process in bytes, from /proc/PID/status. `resident` includes mapped
 * file pages, such as those of the database; `anonymous` does not. Both are NaN if unavailable.
 */
export function readMemoryUsage(pid: number | undefined): { resident: number; anonymous: number } {
  // The process may have exited, or the platform may have no /proc.
  const text = attempt(() => readFileSync(`/proc/${pid}/status`, 'utf8')) ?? '';
  const field = (name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(text)?.[1]) * 1024;
  return { resident: field('VmRSS'), anonymous: field('RssAnon') };
}
