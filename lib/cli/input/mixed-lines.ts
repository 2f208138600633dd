import { warn } from '../terminal.ts';

/** A log can mix both kinds of lines without end. */
const WARNINGS_MAX = 5;

/**
 * Warns about plain text, such as a comment or a Markdown fence, in an input that also has JSON objects
 * or arrays. JSON strings and numbers do not count, because a list of names or hashes contains them too.
 */
export class MixedLines {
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
