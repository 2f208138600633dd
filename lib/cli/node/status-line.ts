import type { Footer, LineOutput } from '../format/line-output.ts';

/** Resets the color, which a partial write may have left on, and erases the rest of the screen. */
const ERASE_BELOW = '\u001b[0m\u001b[J';

export type StatusTerminal = {
  /** Returns the width in columns. */
  readonly getWidth: () => number;
  readonly isForeground: () => boolean;
};

/** Returns ASCII text that takes at most `width` columns. */
export type StatusRenderer = (width: number) => string;

/**
 * Keeps one line below the log on a terminal. The cursor rests at the start of the line, so the line
 * can still be erased after a terminal has become narrower and wrapped it. A background job writes
 * no control sequences, because the cursor is then in the shell's prompt.
 */
export class StatusLine implements Footer {
  readonly #output: LineOutput;
  readonly #terminal: StatusTerminal;
  #render: StatusRenderer | null = null;
  /** The text on the screen. It is '' if it is unknown, as after a partial write, and null if there is none. */
  #drawn: string | null = null;

  constructor(output: LineOutput, terminal: StatusTerminal) {
    this.#output = output;
    this.#terminal = terminal;
    output.setFooter(this);
  }

  update(render: StatusRenderer): void {
    this.#render = render;
    this.draw();
  }

  draw(): void {
    if (this.#render === null) return;
    // Some terminals wrap as soon as the last column is written.
    const text = this.#render(this.#terminal.getWidth() - 1);
    if (text === this.#drawn) return;
    if (!this.#terminal.isForeground()) {
      this.#drawn = null;
      return;
    }
    const sequence = `\r${text}${ERASE_BELOW}\r`;
    const written = this.#output.writeFooter(sequence);
    if (written > 0) this.#drawn = written === sequence.length ? text : '';
  }

  erase(): string {
    const isShown = this.#drawn !== null && this.#terminal.isForeground();
    this.#drawn = null;
    return isShown ? `\r${ERASE_BELOW}` : '';
  }

  /** Makes the next update draw even an unchanged line, because a shell may have scrolled it away. */
  invalidate(): void {
    if (this.#drawn !== null) this.#drawn = '';
  }

  /** Erases the line and ends the updates, so that the shell's prompt starts on an empty one. */
  close(): void {
    this.#render = null;
    if (this.#drawn !== null) this.#output.write('');
  }
}
