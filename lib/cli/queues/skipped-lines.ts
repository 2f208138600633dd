import { plural } from '../../util/plural.ts';
import { describeLines } from '../input/forward-lines.ts';
import { warn } from '../terminal.ts';

/** Reports the lines that `publish --once` has skipped, with one message for consecutive lines. */
export class SkippedLines {
  #first = 0;
  #last = 0;
  /** Blank lines have numbers too, so the range can be longer than this. */
  #count = 0;

  add(number: number): void {
    if (this.#count === 0) this.#first = number;
    this.#last = number;
    this.#count += 1;
  }

  flush(): void {
    if (this.#count === 0) return;
    warn(
      `raftmq: skipped ${plural(this.#count, 'line')} (${describeLines(this.#first, this.#last)}), ` +
        'which an earlier command with this --once key has published',
    );
    this.#count = 0;
  }
}
