/** Turns what the command of a job writes into its result and progress. */
import { isUtf8 } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, unlinkSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { VALUE_BYTES_MAX } from '../../../config/schema.ts';
import { UnavailableResult } from '../../client/features/queues/job-result.ts';
import { attempt } from '../../util/attempt.ts';
import { printable } from '../../util/characters.ts';
import { warn } from '../terminal.ts';
import { parseValue } from '../tokenizer.ts';

/** This bounds the memory for a line without an end. The library rejects a much shorter one. */
const LINE_LENGTH_MAX = 1 << 16;

/**
 * Holds standard output in a file that has no name. With a pipe, the command could not open /dev/stdout,
 * and a process that it leaves running would delay the end of the output.
 */
export class ResultFile {
  readonly fd: number;

  constructor() {
    const path = join(tmpdir(), `raftmq-result-${randomUUID()}`);
    try {
      this.fd = openSync(path, 'ax+', 0o600);
      unlinkSync(path);
    } catch (cause) {
      const problem = `--result needs a temporary file (${(cause as Error).message})`;
      const error = new Error(`${problem}; set TMPDIR to a writable directory`, { cause });
      // A lack of descriptors is temporary. Other codes would be blamed on the command's own file.
      throw /^E[MN]FILE$/.test(`${(cause as NodeJS.ErrnoException).code}`) ? cause : error;
    }
  }

  /** It never throws, because the job has succeeded and must not run again. */
  read(): unknown {
    try {
      const { size } = fstatSync(this.fd);
      if (size === 0) return undefined;
      if (size > VALUE_BYTES_MAX)
        return new UnavailableResult(
          `the output has ${size} bytes, which no node accepts; store it elsewhere, and print its location`,
        );
      const buffer = Buffer.allocUnsafe(size);
      const bytes = buffer.subarray(0, readSync(this.fd, buffer, 0, size, 0));
      return isUtf8(bytes) ? parseOutput(bytes.toString().replace(/\r?\n$/, '')) : bytes;
    } catch (error) {
      return new UnavailableResult(`cannot read the output: ${(error as Error).message}`);
    }
  }

  close(): void {
    closeSync(this.fd);
  }
}

/** Reports the newest complete line whenever more output arrives. */
export function readProgress(pipe: Socket, report: (value: unknown) => unknown): void {
  let rest = '';
  // A process that the command leaves running keeps the pipe open.
  pipe.unref().on('error', () => {});
  pipe.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split(/\r?\n/);
    rest = (lines.pop() ?? '').slice(0, LINE_LENGTH_MAX);
    const newest = lines.findLast((line) => line !== '');
    try {
      if (newest !== undefined) report(parseOutput(newest));
    } catch (error) {
      warn(`raftmq: cannot report the progress of a job: ${printable((error as Error).message)}`);
    }
  });
}

/** @throws {ConfigError} for JSON that cannot be stored exactly, which must not turn into a string. */
function parseOutput(text: string): unknown {
  try {
    return parseValue(text);
  } catch (reason) {
    // Either the text only starts like JSON, as `[info] done` does, or the JSON would change.
    if (attempt(() => JSON.parse(text)) === null) return text;
    throw reason;
  }
}
