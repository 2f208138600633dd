import { EventEmitter, once } from 'node:events';
import { PassThrough } from 'node:stream';
import { runCommand } from '../../../lib/cli/run-command.ts';
import { withTimeout } from '../../support/wait.ts';

process.env['NO_COLOR'] = '1';

type StreamName = 'stdout' | 'stderr';

/** Commands share the streams of this process, so they must run one at a time. */
let previousCommand: Promise<unknown> = Promise.resolve();

/**
 * Runs a `raftmq` command in this process with captured streams. This is much faster than spawning
 * a process, which process.ts does for the tests that need one.
 */
export function command(...argv: readonly string[]) {
  const stdin = new PassThrough();
  const printed = { stdout: '', stderr: '' };
  const emitter = new EventEmitter();
  const onOutput = (output: StreamName, text: string): void => {
    printed[output] += text;
    emitter.emit(output);
  };
  const exitCode = previousCommand.then(() => withStreams(stdin, onOutput, () => runCommand(argv)));
  previousCommand = exitCode.catch(() => {});
  const waitForText = async (output: StreamName, text: string): Promise<void> => {
    while (!printed[output].includes(text))
      await withTimeout(once(emitter, output), `the command did not print ${text}`);
  };
  return {
    stdin,
    /** Writes `input`, closes standard input and waits for the command to finish. */
    async finish(input: string | Buffer = '') {
      stdin.end(input);
      const code = await exitCode;
      return { code, ...printed, lines: printed.stdout.split('\n').slice(0, -1) };
    },
    /** Waits until standard output contains `text`. */
    waitForStdout: (text: string) => waitForText('stdout', text),
    waitForStderr: (text: string) => waitForText('stderr', text),
    /** Emits a signal event, as if this process had received the signal. */
    signal: (name: NodeJS.Signals) => process.emit(name, name),
  };
}

async function withStreams(
  stdin: PassThrough,
  onOutput: (output: StreamName, text: string) => void,
  run: () => Promise<number>,
): Promise<number> {
  const originalStdin = Object.getOwnPropertyDescriptor(process, 'stdin') ?? {};
  const restorers = [
    capture('stdout', onOutput),
    capture('stderr', onOutput),
    saveListeners('SIGINT'),
    saveListeners('SIGTERM'),
    saveWarningListeners(),
  ];
  Object.defineProperty(process, 'stdin', { configurable: true, value: stdin });
  try {
    return await run();
  } finally {
    Object.defineProperty(process, 'stdin', originalStdin);
    for (const undo of restorers) undo();
  }
}

function capture(
  output: StreamName,
  onOutput: (output: StreamName, text: string) => void,
): () => void {
  const stream = process[output];
  const { write } = stream;
  stream.write = (text: string | Uint8Array): boolean => {
    onOutput(output, String(text));
    return true;
  };
  return () => {
    stream.write = write;
  };
}

/**
 * Returns a function that removes the signal listeners added after this call. Commands do not remove
 * their own, because they expect the process to exit.
 */
function saveListeners(signal: 'SIGINT' | 'SIGTERM'): () => void {
  const originalListeners = process.listeners(signal);
  return () => {
    for (const listener of process.listeners(signal)) {
      if (!originalListeners.includes(listener)) process.off(signal, listener);
    }
  };
}

/** Returns a function that restores the printing of warnings, which `raftmq work` ends when it stops. */
function saveWarningListeners(): () => void {
  const originalListeners = process.listeners('warning');
  return () => {
    process.removeAllListeners('warning');
    for (const listener of originalListeners) process.on('warning', listener);
  };
}
