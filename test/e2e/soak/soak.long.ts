import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { testOnLinux } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { isRunning } from './process-usage.ts';

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));
/** Starting nine nodes can take minutes on a busy host. */
const TIMEOUT_MS = 400_000;

/** Starts a soak test that keeps all its files in a directory of its own. */
function startSoak(t: ExecutionContext, minutes: number) {
  t.timeout(TIMEOUT_MS);
  const directory = temporaryDirectory(t);
  const args = [MAIN, '--minutes', `${minutes}`, '--seed', '1', '--ignore-timing'];
  const child = spawn(process.execPath, args, { env: { ...process.env, TMPDIR: directory } });
  t.teardown(() => void child.kill());
  const lines: string[] = [];
  for (const input of [child.stdout, child.stderr]) {
    createInterface({ input }).on('line', (line) => lines.push(line));
  }
  const output = (): string => lines.join('\n');
  const waitFor = async (pattern: RegExp): Promise<void> => {
    while (!pattern.test(output()) && child.exitCode === null) await sleep(100);
    t.regex(output(), pattern);
  };
  const exited = once(child, 'close').then(([code]) => code as number | null);
  return { child, directory, output, waitFor, exited };
}

/** Returns the processes whose command line contains all of `parts`. */
function findProcesses(...parts: readonly string[]): readonly number[] {
  const matches = (pid: number): boolean => {
    try {
      const commandLine = readFileSync(`/proc/${pid}/cmdline`, 'utf8');
      return parts.every((part) => commandLine.includes(part));
    } catch {
      return false; // The entry is not a process, or the process has exited.
    }
  };
  return readdirSync('/proc').map(Number).filter(matches);
}

testOnLinux(
  'a soak test reports a crash, continues, and cleans up when it is interrupted',
  async (t) => {
    const { child, directory, output, waitFor, exited } = startSoak(t, 10);
    await waitFor(/── calm/);
    const findNode = (): readonly number[] =>
      findProcesses(directory, 'cli/main.js', '--id\x002\0');
    for (const pid of findNode()) process.kill(pid, 'SIGKILL');
    await waitFor(/FAILED exit: kv node 2 exited by itself with SIGKILL/);
    while (findNode().length === 0) await sleep(100);
    await waitFor(/kv: ops\/s/);
    child.kill('SIGTERM');
    t.is(await exited, 1);
    t.regex(output(), /Cluster kv:\n\n\| +time \|.*\n.*\n\| \d\d:\d\d \| +calm \|/);
    while (findProcesses(directory).length > 0) await sleep(100);
    const [logs = '', ...others] = readdirSync(directory);
    t.deepEqual(others, []);
    t.regex(readFileSync(join(directory, logs, 'kv-2.log'), 'utf8'), /"node.start"/);
    // The command line of a host's node does not name the directory.
    for (const id of [1, 2, 3]) {
      const log = readFileSync(join(directory, logs, `hosts-${id}.log`), 'utf8');
      const pid = Number(/"nodePid":(\d+)/.exec(log)?.[1]);
      t.true(pid > 0, log);
      await eventually(() => !isRunning(pid), `the node of host ${id} did not end`);
    }
  },
);
