import { readFileSync } from 'node:fs';
import { readCpuMicros } from '../../lib/cli/bench/host-info.ts';
import { listProcesses } from '../applications.ts';
import { readMemoryUsage } from '../memory-usage.ts';

const TICK_MS = 10;
/** The positions of `cutime` and `cstime` in /proc/PID/stat, counted from the field after the name. */
const ENDED_CHILDREN_TICKS = [13, 15] as const;

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

export function listChildren(pid: number | undefined): readonly number[] {
  return listProcesses(pid).slice(1);
}

/** Returns the CPU time of a process and of its children that have ended, in which Redis rewrites its log. */
export function readCpuMs(pid: number | undefined): number {
  const fields = readProcessFile(pid, 'stat').split(') ').at(-1)?.split(' ') ?? [];
  return (
    readCpuMicros(pid) / 1000 + TICK_MS * sum(fields.slice(...ENDED_CHILDREN_TICKS).map(Number))
  );
}

/** Anonymous memory is the part that a container cannot reclaim. */
export function readAnonymousMib(pid: number | undefined): number {
  return readMemoryUsage(pid).anonymous / 2 ** 20;
}

/** Returns the proportional set size, which includes the process's share of mapped files. */
export function readPssMib(pid: number | undefined): number {
  return Number(/^Pss:\s+(\d+)/m.exec(readProcessFile(pid, 'smaps_rollup'))?.[1]) / 1024;
}

function readProcessFile(pid: number | undefined, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return ''; // The process has exited, which its owner reports.
  }
}
