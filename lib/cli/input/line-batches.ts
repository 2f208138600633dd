import type { Undecodable } from '../../util/decode.ts';
import { ConfigError } from '../../util/errors.ts';
import { warn } from '../terminal.ts';
import { parseJobValue } from '../tokenizer.ts';

export type Line = {
  /** The position in the input, from 1. Empty lines count too. */
  readonly number: number;
  readonly value: unknown;
};

/** A batch is complete once it has this many characters, so that it usually fits into a request. */
const BATCH_CHARACTERS = 256 * 1024;

/**
 * Parses lines into batches. It reads at most one batch ahead, which is the backpressure, and never
 * waits for a batch to fill, so that the lines of a slow producer are published at once.
 */
export class LineBatches {
  /** Why the input ended early. It is set only after all lines before the problem were read. */
  problem: string | null = null;
  readonly #linesMax: number;
  #batch: Line[] = [];
  #characters = 0;
  #hasEnded = false;
  #wakeReader: (() => void) | null = null;
  #wakeTaker: (() => void) | null = null;

  constructor(input: AsyncIterable<string | Undecodable>, linesMax: number) {
    this.#linesMax = linesMax;
    this.#read(input).then(
      (problem) => this.#end(problem),
      ({ message }: Error) => this.#end(`cannot read standard input: ${message}`),
    );
  }

  /** Waits for at least one line, and returns all that have been read. The last batch is empty. */
  async take(): Promise<readonly Line[]> {
    while (this.#batch.length === 0 && !this.#hasEnded) {
      await new Promise<void>((resolve) => {
        this.#wakeTaker = resolve;
      });
    }
    const batch = this.#batch;
    [this.#batch, this.#characters] = [[], 0];
    this.#wakeReader?.();
    return batch;
  }

  /** Ends the batches now, and discards the lines that have not been taken. */
  cancel(problem: string): void {
    this.#batch = [];
    [this.problem, this.#hasEnded] = [problem, true];
    this.#wakeTaker?.();
  }

  /** Returns the problem of the first invalid line, or null at the end of the input. */
  async #read(input: AsyncIterable<string | Undecodable>): Promise<string | null> {
    const mixed = new MixedLines();
    let number = 0;
    for await (const text of input) {
      number += 1;
      if (this.#hasEnded) break;
      if (typeof text !== 'string') return text.problem;
      if (text.trim() === '') continue;
      try {
        const value = parseJobValue(text);
        mixed.check(number, text, value);
        this.#batch.push({ number, value });
      } catch (reason) {
        if (!(reason instanceof ConfigError)) throw reason;
        return `line ${number}: ${reason.message}`;
      }
      this.#characters += text.length;
      if (this.#batch.length === 1) this.#wakeTaker?.();
      if (this.#batch.length < this.#linesMax && this.#characters < BATCH_CHARACTERS) continue;
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve;
      });
    }
    return null;
  }

  #end(problem: string | null): void {
    this.problem ??= problem;
    this.#hasEnded = true;
    this.#wakeTaker?.();
  }
}

/** A log can mix both kinds of lines without end. */
const WARNINGS_MAX = 5;

/**
 * Warns about plain text, such as a comment or a Markdown fence, in an input that also has JSON objects
 * or arrays. JSON strings and numbers do not count, because a list of names or hashes contains them too.
 */
class MixedLines {
  /** The numbers of the lines of text that have not been reported. */
  readonly #unreported: number[] = [];
  #textCount = 0;
  #hasJson = false;

  check(number: number, text: string, value: unknown): void {
    if (typeof value === 'object' && value !== null) this.#hasJson = true;
    else if (value === text && ++this.#textCount <= WARNINGS_MAX) this.#unreported.push(number);
    if (!this.#hasJson || this.#unreported.length === 0) return;
    for (const line of this.#unreported.splice(0)) {
      warn(
        `raftmq: line ${line} is plain text among JSON lines, and is used as a string; ` +
          'remove it from the input, or quote it as a JSON string',
      );
    }
    if (this.#textCount >= WARNINGS_MAX) warn('raftmq: further such lines are not reported');
  }
}
