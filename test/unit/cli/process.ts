import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
/** A bound that only a hang exceeds. */
const TIMEOUT_MS = 90_000;

/** The binary with these arguments. */
export function raftmq(t: ExecutionContext, ...argv: string[]) {
  return startProcess(t, process.execPath, [MAIN, ...argv]);
}

/** The same in a process group of its own, as a terminal would run it. */
export function raftmqInTerminal(t: ExecutionContext, ...argv: string[]) {
  return startProcess(t, process.execPath, [MAIN, ...argv], true);
}

/** The same, but it cannot write a file of more than 64 KiB: it fails in the middle, as on a full disk. */
export function raftmqWithFileLimit(t: ExecutionContext, ...argv: string[]) {
  const script = 'ulimit -f 64; exec "$@"';
  return startProcess(t, 'bash', ['-c', script, 'bash', process.execPath, MAIN, ...argv]);
}

/**
 * A process, and what it prints; ended with the test at the latest.
 *
 * @param isGroup it has a process group of its own, and is ended with all of that.
 */
export function startProcess(
  t: ExecutionContext,
  program: string,
  argv: readonly string[],
  isGroup = false,
) {
  const env = { ...process.env, NO_COLOR: '1' };
  const child = spawn(program, argv, { env, detached: isGroup });
  const printed = { stdout: '', stderr: '' };
  for (const output of ['stdout', 'stderr'] as const) {
    child[output].setEncoding('utf8').on('data', (text: string) => {
      printed[output] += text;
    });
  }
  const closed = once(child, 'close', { signal: AbortSignal.timeout(TIMEOUT_MS) });
  let isClosed = false;
  child.once('close', () => {
    isClosed = true;
  });
  /** Signals all of its group, as a terminal does; 0 to ask whether there is any of it. */
  const signal = (name: NodeJS.Signals | 0): boolean => {
    try {
      return process.kill(isGroup ? -(child.pid as number) : (child.pid as number), name);
    } catch {
      return false; // it has ended already
    }
  };
  t.teardown(() => signal('SIGKILL'));
  const until = async (output: 'stdout' | 'stderr', pattern: string | RegExp): Promise<string> => {
    const matches = (line: string): boolean =>
      typeof pattern === 'string' ? line.includes(pattern) : pattern.test(line);
    for (;;) {
      const line = printed[output].split('\n').find(matches);
      if (line !== undefined) return line;
      if (isClosed)
        throw new Error(`ended without ${pattern}:\n${printed.stdout}${printed.stderr}`);
      const more = once(child[output], 'data', { signal: AbortSignal.timeout(TIMEOUT_MS) });
      await Promise.race([more, closed]);
    }
  };
  return {
    child,
    signal,
    /** Types `input` and waits for the end. */
    async finish(input?: string | Buffer) {
      if (input !== undefined) child.stdin.end(input);
      const [code] = await closed;
      return { code, ...printed, lines: printed.stdout.split('\n').slice(0, -1) };
    },
    /** Waits for a line like that on standard output. */
    waitForStdout: (pattern: string | RegExp) => until('stdout', pattern),
    waitForStderr: (pattern: string | RegExp) => until('stderr', pattern),
  };
}
