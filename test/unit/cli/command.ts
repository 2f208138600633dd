import { EventEmitter, once } from 'node:events';
import { PassThrough } from 'node:stream';
import { runCommand } from '../../../lib/cli/run-command.ts';

process.env['NO_COLOR'] = '1';

type Output = 'stdout' | 'stderr';

/** The streams of this process belong to one command at a time. */
let before: Promise<unknown> = Promise.resolve();

/**
 * A command of the binary with its streams, but without a process of its own (process.ts has that): quick
 * enough for every question about what is read and printed.
 */
export function command(...argv: readonly string[]) {
  const stdin = new PassThrough();
  const printed = { stdout: '', stderr: '' };
  const news = new EventEmitter();
  const hear = (output: Output, text: string): void => {
    printed[output] += text;
    news.emit(output);
  };
  const ran = before.then(() => withStreams(stdin, hear, () => runCommand(argv)));
  before = ran.catch(() => {});
  const until = async (output: Output, text: string): Promise<void> => {
    while (!printed[output].includes(text)) await once(news, output);
  };
  return {
    stdin,
    /** Types `input` and waits for the end. */
    async ended(input: string | Buffer = '') {
      stdin.end(input);
      const code = await ran;
      return { code, ...printed, lines: printed.stdout.split('\n').slice(0, -1) };
    },
    /** Waits until standard output holds `text`. */
    said: (text: string) => until('stdout', text),
    complained: (text: string) => until('stderr', text),
    /** Lets it hear a signal, as if this process had got it. */
    signal: (name: NodeJS.Signals) => process.emit(name, name),
  };
}

async function withStreams(
  stdin: PassThrough,
  hear: (output: Output, text: string) => void,
  run: () => Promise<number>,
): Promise<number> {
  const ownStdin = Object.getOwnPropertyDescriptor(process, 'stdin') ?? {};
  const giveBack = [
    take('stdout', hear),
    take('stderr', hear),
    keepListeners('SIGINT'),
    keepListeners('SIGTERM'),
  ];
  Object.defineProperty(process, 'stdin', { configurable: true, value: stdin });
  try {
    return await run();
  } finally {
    Object.defineProperty(process, 'stdin', ownStdin);
    for (const undo of giveBack) undo();
  }
}

function take(output: Output, hear: (output: Output, text: string) => void): () => void {
  const stream = process[output];
  const { write } = stream;
  stream.write = (text: string | Uint8Array): boolean => {
    hear(output, String(text));
    return true;
  };
  return () => {
    stream.write = write;
  };
}

/** A command may leave its listeners to the end of its process. */
function keepListeners(signal: 'SIGINT' | 'SIGTERM'): () => void {
  const own = process.listeners(signal);
  return () => {
    for (const listener of process.listeners(signal)) {
      if (!own.includes(listener)) process.off(signal, listener);
    }
  };
}
