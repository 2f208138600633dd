import { ok } from 'node:assert/strict';
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { eventually } from '../../support/wait.ts';

const PROMPT = '<prompt>';
/** A block of commands may install a package. */
const COMMAND_TIMEOUT_MS = 600_000;

/** A shell that stops at the first failed command. Disposing of it kills everything that it started. */
export class Terminal {
  readonly #shell: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  /** The output since the last call of `type`. */
  #output = '';

  constructor(cwd: string) {
    // The variables of `npm run` would direct npm at the checkout, and RAFTMQ_* at a real cluster.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(npm|RAFTMQ)_/.test(name));
    const env = { ...Object.fromEntries(inherited), NO_COLOR: '1' };
    this.#shell = spawn('bash', ['-e'], { cwd, env, detached: true });
    this.#closed = once(this.#shell, 'close');
    for (const stream of [this.#shell.stdout, this.#shell.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => (this.#output += text));
    }
  }

  /** Runs commands, and waits for those that are not in the background. */
  async type(commands: string): Promise<void> {
    this.#output = '';
    this.#shell.stdin.write(`{\n${commands}\n} < /dev/null\necho '${PROMPT}'\n`);
    const isDone = (): boolean => this.#output.includes(PROMPT);
    const hasEnded = (): boolean => isDone() || this.#shell.exitCode !== null;
    await eventually(hasEnded, `${commands} did not finish`, COMMAND_TIMEOUT_MS);
    ok(isDone(), `${commands} failed:\n${this.#output}`);
  }

  /** Waits until the output has each line, in any order. In a line, `…` stands for any text. */
  async expect(lines: readonly string[]): Promise<void> {
    for (const line of lines) {
      const parts = line.split('…').map((part) => part.replace(/[^\w ]/g, '\\$&'));
      const pattern = new RegExp(parts.join('.*'));
      await eventually(
        () => ok(pattern.test(this.#output), this.#output),
        `"${line}" was not printed`,
      );
    }
  }

  /** The lines of output since the last call of `type`. */
  get lines(): readonly string[] {
    return this.#output.split('\n');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      process.kill(-(this.#shell.pid as number), 'SIGKILL');
    } catch {
      // The shell and its jobs have already exited.
    }
    await this.#closed;
  }
}
