import { EventEmitter, once } from 'node:events';
import { PassThrough } from 'node:stream';
import { runCommand } from '../../../lib/cli/run-command.ts';

process.env['NO_COLOR'] = '1';

type Output = 'stdout' | 'stderr';

/** The streams of this process belong to one command at a time. */
let previous: Promise<unknown> = Promise.resolve();

/**
 * A command of the binary with its streams, but without a process of its own (process.ts has that): quick
 * enough for every question about what is read and printed.
 */
export function command(...argv: readonly string[]) {
  const stdin = new PassThrough();
  const printed = { stdout: '', stderr: '' };
  const emitter = new EventEmitter();
  const onOutput = (output: Output, text: string): void => {
    printed[output] += text;
    emitter.emit(output);
  };
  const exitCode = previous.then(() => withStreams(stdin, onOutput, () => runCommand(argv)));
  previous = exitCode.catch(() => {});
  const until = async (output: Output, text: string): Promise<void> => {
    while (!printed[output].includes(text)) await once(emitter, output);
  };
  return {
    stdin,
    /** Types `input` and waits for the end. */
    async finish(input: string | Buffer = '') {
      stdin.end(input);
      const code = await exitCode;
      return { code, ...printed, lines: printed.stdout.split('\n').slice(0, -1) };
    },
    /** Waits until standard output holds `text`. */
    waitForStdout: (text: string) => until('stdout', text),
    waitForStderr: (text: string) => until('stderr', text),
    /** Lets it hear a signal, as if this process had got it. */
    signal: (name: NodeJS.Signals) => process.emit(name, name),
  };
}

async function withStreams(
  stdin: PassThrough,
  onOutput: (output: Output, text: string) => void,
  run: () => Promise<number>,
): Promise<number> {
  const ownStdin = Object.getOwnPropertyDescriptor(process, 'stdin') ?? {};
  const restorers = [
    capture('stdout', onOutput),
    capture('stderr', onOutput),
    saveListeners('SIGINT'),
    saveListeners('SIGTERM'),
  ];
  Object.defineProperty(process, 'stdin', { configurable: true, value: stdin });
  try {
    return await run();
  } finally {
    Object.defineProperty(process, 'stdin', ownStdin);
    for (const undo of restorers) undo();
  }
}

function capture(output: Output, onOutput: (output: Output, text: string) => void): () => void {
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

/** A command may leave its listeners to the end of its process. */
function saveListeners(signal: 'SIGINT' | 'SIGTERM'): () => void {
  const own = process.listeners(signal);
  return () => {
    for (const listener of process.listeners(signal)) {
      if (!own.includes(listener)) process.off(signal, listener);
    }
  };
}
