import { readFileSync } from 'node:fs';
import type { ExecutionContext } from 'ava';
import type * as Raftmq from '../../../streams/index.ts';
import { startProcess } from '../../integration/cli/process.ts';

const LIBRARY = new URL('../../../streams/index.js', import.meta.url).href;

/** Runs `program` as an application in a process group of its own. It may use only its arguments. */
export function runApplication<Input>(
  t: ExecutionContext,
  program: (raftmq: typeof Raftmq, input: Input) => Promise<unknown>,
  input: Input,
) {
  const code = `await (${program})(await import('${LIBRARY}'), ${JSON.stringify(input)});`;
  return startProcess(t, process.execPath, ['--input-type=module', '-e', code], true);
}

export function listChildren(pid: number | undefined): number[] {
  const list = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8');
  return list.split(' ').filter(Boolean).map(Number);
}

/** A zombie counts as ended, because a container may have no init process that reaps it. */
export function isRunning(pid: number): boolean {
  try {
    return !/\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false; // The process is gone.
  }
}
