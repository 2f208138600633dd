import { type ChildProcess, execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { attempt } from '../../util/attempt.ts';

export type ProcessInfo = {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** Only Linux reveals the session. Elsewhere, this is the group. */
  readonly session: number;
  /** Distinguishes the process from a later one with the same ID. */
  readonly startedAt: string;
};

export type ProcessTable = readonly ProcessInfo[];

const POLL_MS = 20;
/** Bounds the search for new processes, in case one that cannot be paused keeps creating them. */
const SEARCHES_MAX = 20;

let nextTable: Promise<ProcessTable> | null = null;

/** Lists the running processes. The list is empty on a system that has neither /proc nor `ps`. */
export function listProcesses(): readonly ProcessInfo[] {
  return attempt(process.platform === 'linux' ? readProc : runPs) ?? [];
}

/**
 * Reads the table shortly, once for all callers. A read for each job would block the event loop of a
 * worker with hundreds of commands until its lease had expired.
 */
export function pollProcesses(): Promise<ProcessTable> {
  nextTable ??= sleep(POLL_MS).then(() => {
    nextTable = null;
    return listProcesses();
  });
  return nextTable;
}

/** Adds a child that has not exited, so that it is stopped even if the table cannot be read. */
export function includeChild(found: ProcessTable, child: ChildProcess): ProcessTable {
  const pid = child.pid as number;
  if ((child.exitCode ?? child.signalCode) !== null || found.some((it) => it.pid === pid))
    return found;
  return [...found, { pid, parent: process.pid, group: pid, session: pid, startedAt: '' }];
}

export function describeProcesses(processes: ProcessTable): string {
  return `${processes.length === 1 ? 'process' : 'processes'} ${processes.map(({ pid }) => pid).join(', ')}`;
}

/** Returns whether a process was started with this `NAME=value`. Only Linux reveals that. */
export function hasVariable(pid: number, assignment: string): boolean {
  return readIfPossible(`/proc/${pid}/environ`).split('\0').includes(assignment);
}

export function signalIfPossible(pid: number, signal: NodeJS.Signals): void {
  attempt(() => process.kill(pid, signal)); // It may have exited, or belong to another user.
}

/** Signals the processes that `find` selects, and returns them. They are paused first, so that none escapes by forking. */
export function signalAll(
  find: (table: ProcessTable) => ProcessTable,
  signal: NodeJS.Signals,
): ProcessTable {
  const paused = new Map<number, ProcessInfo>();
  for (let search = 0; search < SEARCHES_MAX; search += 1) {
    const found = find(listProcesses()).filter(({ pid }) => !paused.has(pid));
    if (found.length === 0) break;
    for (const it of found) {
      paused.set(it.pid, it);
      signalIfPossible(it.pid, 'SIGSTOP');
    }
  }
  for (const pid of paused.keys()) signalIfPossible(pid, signal);
  for (const pid of paused.keys()) signalIfPossible(pid, 'SIGCONT');
  return [...paused.values()];
}

/** Returns the session of this process, or 0 outside Linux. */
export function findOwnSession(): number {
  return readStat(`${process.pid}`)?.session ?? 0;
}

function readProc(): readonly ProcessInfo[] {
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) && readStat(name)) || []);
}

function readStat(pid: string): ProcessInfo | null {
  const stat = readIfPossible(`/proc/${pid}/stat`);
  // The fields follow the name of the program, which may contain spaces and parentheses.
  const [state = '', parent, group, ...rest] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  if (state === '' || state === 'Z') return null;
  const [session, startedAt] = [Number(rest[0]), rest[16] ?? ''];
  return { pid: Number(pid), parent: Number(parent), group: Number(group), session, startedAt };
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
  return attempt(() => readFileSync(path, 'utf8')) ?? '';
}

/** Tracks some processes and their descendants, even after those have lost their parents. */
export class ProcessTree {
  /** The start times of the processes found so far, by their IDs. */
  readonly #known = new Map<number, string>();

  /** Adds `roots`, and returns the members of the tree that are in the process table `all`. */
  update(all: ProcessTable, roots: ProcessTable = []): ProcessTable {
    const known = all.filter(({ pid, startedAt }) => this.#known.get(pid) === startedAt);
    const found = new Set([...roots, ...known]);
    // A `Set` iterator also visits the entries that are added during the loop.
    for (const { pid, startedAt } of found) {
      this.#known.set(pid, startedAt);
      for (const other of all) if (other.parent === pid) found.add(other);
    }
    return [...found];
  }
}
