/** Runs the commands of any system. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { abort } from './driver.ts';

/** A command that keeps running. */
export type Pipe = {
  /** Writes a line, and returns the next line of output that no earlier call waits for. */
  ask(line: string): Promise<string>;
  write(line: string): Promise<unknown>;
  readonly stderr: Readable;
  close(): Promise<unknown>;
};

/** Splits at line feeds only, and in linear time, which `node:readline` does not. */
export function readLines(stream: Readable, onLine: (line: string) => void): void {
  let rest = '';
  stream.setEncoding('utf8').on('data', (chunk: string) => {
    const lines = chunk.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop() as string;
    for (const line of lines) onLine(line);
  });
}

/** Runs a command to its end, and returns its output. */
export async function runOnce(argv: readonly string[], input = ''): Promise<string> {
  const child = spawn(argv[0] as string, argv.slice(1), { stdio: ['pipe', 'pipe', 'inherit'] });
  // The exit code reports a command that has not read its input.
  child.stdin.on('error', () => {}).end(input);
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'close')]);
  if (code !== 0) throw new Error(`${argv.join(' ').slice(0, 200)} exited with ${code}: ${output}`);
  return output;
}

/** @param onLine gets the lines that no `ask` waits for. */
export function openPipe(argv: readonly string[], onLine?: (line: string) => void): Pipe {
  const child = spawn(argv[0] as string, argv.slice(1));
  const waiting: ((line: string) => void)[] = [];
  let errors = '';
  child.stderr.on('data', (chunk) => {
    errors += chunk;
  });
  const onClose = (): never => abort(`${argv.join(' ')} has exited: ${errors}`);
  const kill = (): boolean => child.kill();
  child.on('close', onClose);
  process.on('exit', kill);
  readLines(child.stdout, (line) => (waiting.shift() ?? onLine)?.(line));
  return {
    ask(line) {
      child.stdin.write(`${line}\n`);
      return new Promise((resolve) => waiting.push(resolve));
    },
    write: (line) => new Promise((resolve) => child.stdin.write(`${line}\n`, resolve)),
    stderr: child.stderr,
    close() {
      process.off('exit', kill);
      kill();
      return once(child.off('close', onClose), 'close');
    },
  };
}
