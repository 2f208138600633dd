import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Undecodable } from '../../util/decode.ts';
import { ConfigError } from '../../util/errors.ts';
import { parseValue } from '../tokenizer.ts';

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

  constructor(input: AsyncIterable<string | Undecodable>, linesMax: number, isText: boolean) {
    this.#linesMax = linesMax;
    this.#read(input, isText).then(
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
    // The lines that have arrived with the first one may show that it is ambiguous.
    await nextTurn();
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
  async #read(input: AsyncIterable<string | Undecodable>, isText: boolean): Promise<string | null> {
    const kinds = new LineKinds();
    let number = 0;
    for await (const text of input) {
      number += 1;
      if (this.#hasEnded) break;
      if (typeof text !== 'string') return text.problem;
      if (text.trim() === '') continue;
      try {
        const value = isText ? text : parseValue(text);
        const ambiguous = isText ? null : kinds.findAmbiguous(number, text, value);
        if (ambiguous !== null) {
          this.#batch = this.#batch.filter((line) => line.number < ambiguous.number);
          return `line ${ambiguous.number} ${ambiguous.problem}; remove it, quote it as a JSON string, or ${TEXT_ADVICE}`;
        }
        this.#batch.push({ number, value });
      } catch (reason) {
        if (!(reason instanceof ConfigError)) throw reason;
        return `line ${number}: ${reason.message}, or ${TEXT_ADVICE}`;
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

const TEXT_ADVICE = 'pass --text to take every line as a string';
/** A name such as `#general` or `//host/share` is no comment. */
const COMMENT = /^\s*(?:#|\/\/)(?:\s|$)/;

type AmbiguousLine = { readonly number: number; readonly problem: string };

/**
 * Finds plain text that need not be a value: a comment, or any text in an input that also has JSON objects
 * or arrays. JSON strings and numbers do not count, because a list of names or hashes contains them too.
 */
class LineKinds {
  #firstText: number | null = null;
  #firstJson: number | null = null;

  findAmbiguous(number: number, text: string, value: unknown): AmbiguousLine | null {
    if (COMMENT.test(text)) return { number, problem: 'may be a comment' };
    if (typeof value === 'object' && value !== null) this.#firstJson ??= number;
    else if (value === text) this.#firstText ??= number;
    if (this.#firstText === null || this.#firstJson === null) return null;
    return {
      number: this.#firstText,
      problem: `is plain text, but line ${this.#firstJson} is JSON`,
    };
  }
}
