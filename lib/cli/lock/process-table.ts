import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';

export type ProcessInfo = {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** Only Linux reveals the session. Elsewhere, this is the group. */
  readonly session: number;
  /** Distinguishes the process from a later one with the same ID. */
  readonly startedAt: string;
};

/** Lists the running processes. The list is empty on a system that has neither /proc nor `ps`. */
export function listProcesses(): readonly ProcessInfo[] {
  try {
    return process.platform === 'linux' ? readProc() : runPs();
  } catch {
    return [];
  }
}

/** Returns whether a process was started with this `NAME=value`. Only Linux reveals that. */
export function hasVariable(pid: number, assignment: string): boolean {
  return readIfPossible(`/proc/${pid}/environ`).split('\0').includes(assignment);
}

export function signalIfPossible(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has exited, or belongs to another user.
  }
}

function readProc(): readonly ProcessInfo[] {
  return readdirSync('/proc').flatMap((name) => {
    const stat = /^\d+$/.test(name) ? readIfPossible(`/proc/${name}/stat`) : '';
    // The fields follow the name of the program, which may contain spaces and parentheses.
    const [state = '', parent, group, ...rest] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (state === '' || state === 'Z') return [];
    const [session, startedAt] = [Number(rest[0]), rest[16] ?? ''];
    return { pid: Number(name), parent: Number(parent), group: Number(group), session, startedAt };
  });
}

function runPs(): readonly ProcessInfo[] {
  const columns = ['pid', 'ppid', 'pgid', 'state', 'lstart'].flatMap((name) => ['-o', `${name}=`]);
  const lines = execFileSync('ps', ['-A', ...columns], { encoding: 'utf8' })
    .trim()
    .split('\n');
  return lines.flatMap((line) => {
    const [pid, parent, group, state = '', ...time] = line.trim().split(/\s+/);
    if (state.startsWith('Z')) return [];
    return {
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      session: Number(group),
      startedAt: time.join(' '),
    };
  });
}

/** A process can exit at any time, or belong to another user. */
function readIfPossible(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
