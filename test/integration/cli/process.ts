import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { withTimeout } from '../../support/wait.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
/** The limit on each wait for a process. Only a hang exceeds it. */
const TIMEOUT_MS = 90_000;

/** Spawns `raftmq` with the given arguments. */
export function raftmq(t: ExecutionContext, ...argv: string[]) {
  return startProcess(t, process.execPath, [MAIN, ...argv]);
}

/** Spawns `raftmq` in its own process group, as a terminal does. */
export function raftmqInTerminal(t: ExecutionContext, ...argv: string[]) {
  return startProcess(t, process.execPath, [MAIN, ...argv], true);
}

/** Spawns `raftmq` with a 64 KiB file size limit, so that writes fail midway as on a full disk. */
export function raftmqWithFileLimit(t: ExecutionContext, ...argv: string[]) {
  const script = 'ulimit -f 64; exec "$@"';
  return startProcess(t, 'bash', ['-c', script, 'bash', process.execPath, MAIN, ...argv]);
}

/**
 * Spawns a process and captures its output. The process is killed when the test ends.
 *
 * @param isGroup whether to create a process group, in which case signals go to the whole group.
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
  const closed = once(child, 'close');
  let isClosed = false;
  child.once('close', () => {
    isClosed = true;
  });
  /**
   * Sends a signal, and returns whether any process received it. Signal 0 only checks for
   * existence.
   */
  const signal = (name: NodeJS.Signals | 0): boolean => {
    try {
      return process.kill(isGroup ? -(child.pid as number) : (child.pid as number), name);
    } catch {
      return false; // The process has already exited.
    }
  };
  t.teardown(() => signal('SIGKILL'));
  const findLine = async (
    output: 'stdout' | 'stderr',
    pattern: string | RegExp,
  ): Promise<string> => {
    const matches = (line: string): boolean =>
      typeof pattern === 'string' ? line.includes(pattern) : pattern.test(line);
    for (;;) {
      const line = printed[output].split('\n').find(matches);
      if (line !== undefined) return line;
      if (isClosed)
        throw new Error(
          `the process exited without printing ${pattern}:\n${printed.stdout}${printed.stderr}`,
        );
      await Promise.race([once(child[output], 'data'), closed]);
    }
  };
  const waitForLine = (output: 'stdout' | 'stderr', pattern: string | RegExp) =>
    withTimeout(findLine(output, pattern), `the process did not print ${pattern}`, TIMEOUT_MS);
  return {
    child,
    signal,
    /** Writes `input`, if given, and waits for the process to exit. */
    async finish(input?: string | Buffer) {
      // A command that fails or needs no input may have exited already, and the write gets EPIPE.
      if (input !== undefined) child.stdin.on('error', () => {}).end(input);
      const [code] = await withTimeout(closed, 'the process did not exit', TIMEOUT_MS);
      return { code, ...printed, lines: printed.stdout.split('\n').slice(0, -1) };
    },
    /** Waits for a matching line on standard output, and returns it. */
    waitForStdout: (pattern: string | RegExp) => waitForLine('stdout', pattern),
    waitForStderr: (pattern: string | RegExp) => waitForLine('stderr', pattern),
  };
}
