import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { isatty } from 'node:tty';
import { attempt } from '../../util/attempt.ts';

/** The process group of this process, and the foreground group of its controlling terminal. */
export type ProcessGroups = { readonly own: number; readonly foreground: number };

/**
 * Returns a function that checks whether this process is a foreground job. Node.js has no
 * `tcgetpgrp`. Without /proc, the answer takes a child process, so it is renewed only on SIGCONT,
 * which a shell sends when it moves a stopped job.
 */
export function watchForeground(): () => boolean {
  // A shell script leaves its background jobs in its own group, but gives them no standard input.
  const hasInput = isatty(0);
  const check = (read: () => ProcessGroups): boolean => {
    const groups = attempt(read); // For example, the process may have reached its limit of open files.
    if (groups === null) return false;
    // A process without a controlling terminal is not subject to job control.
    return groups.foreground <= 0 || (groups.own === groups.foreground && hasInput);
  };
  if (process.platform === 'linux') return () => check(readGroupsFromProc);
  let isForeground = check(readGroupsFromPs);
  process.on('SIGCONT', () => {
    isForeground = check(readGroupsFromPs);
  });
  return () => isForeground;
}

export function readGroupsFromProc(): ProcessGroups {
  const stat = readFileSync('/proc/self/stat', 'utf8');
  // The fields follow the name of the program, which may contain spaces and parentheses.
  const [, , own, , , foreground] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return { own: Number(own), foreground: Number(foreground) };
}

export function readGroupsFromPs(): ProcessGroups {
  const argv = ['-o', 'pgid=', '-o', 'tpgid=', '-p', `${process.pid}`];
  const [own, foreground] = execFileSync('ps', argv, { encoding: 'utf8' }).trim().split(/\s+/);
  return { own: Number(own), foreground: Number(foreground) };
}
