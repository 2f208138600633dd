import { on } from 'node:events';
import { connect } from '../../client/client.ts';
import type { Undecodable } from '../../util/decode.ts';
import { adviseOnce, resolveTarget } from '../connection-options.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { WATCH } from '../request-parser.ts';
import { locate } from '../request-runner.ts';
import type { SHELL } from '../syntax/requests.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { paintFor, printLine, warn } from '../terminal.ts';
import { formatShellHelp, runShellCommand, type ShellContext } from './commands.ts';
import {
  complete,
  type LineReader,
  openHistory,
  pipedLines,
  printAbovePrompt,
  terminalLines,
} from './lines.ts';
import { ShellLocks } from './locks.ts';
import { findLibraryCommand, parseShellLine } from './syntax.ts';

/** `raftmq shell`: an interactive prompt for requests, with completion and history. */
export async function run(args: ParsedArgs<typeof SHELL>): Promise<number> {
  const target = resolveTarget(args);
  const isTerminal = process.stdin.isTTY === true;
  const hasTypedValues = args.options.typed === true;
  // A script may run before the cluster that it started is ready, so wait unless a user is typing.
  const client = connect({
    ...target.options,
    timeoutMs: args.options.timeout,
    awaitStart: !isTerminal,
    rawValues: hasTypedValues,
  });
  const history = openHistory(isTerminal ? args.options.history : 'none');
  let historyLines: readonly string[] = history.lines;
  const locks = new ShellLocks(client, args.options.timeout);
  if (isTerminal)
    printLine(
      `${target.endpoints.join(', ')}\nType help to list the commands. Press Ctrl-D to exit.`,
    );
  const lines: LineReader = isTerminal
    ? terminalLines(history.lines, (line) => complete(line, client, locks.names))
    : pipedLines(process.stdin);
  lines.on('history', (latest: string[]) => {
    historyLines = latest;
  });
  process.stdout.prependListener('error', exitOnClosedOutput);
  const shell = { client, locks, isTerminal, advise: adviseOnce(target) };
  const exitCode = await new Repl(lines, shell, hasTypedValues).run();
  process.stdout.off('error', exitOnClosedOutput);
  // This releases the locks. It comes first, because printing fails if the terminal has hung up.
  await client.close();
  if (isTerminal) printLine('');
  const problem = history.save(historyLines);
  if (problem !== null) warn(problem);
  return exitCode;
}

function exitOnClosedOutput({ message }: Error): void {
  warn(
    `raftmq: cannot print: ${message}. Further commands do not run; redirect the output to a file`,
  );
  process.exit(1);
}

type Shell = Omit<ShellContext, 'paint' | 'abort'>;

/**
 * Runs the lines of a shell one at a time. Piped or pasted lines can arrive faster than replies, so
 * they are queued.
 */
class Repl {
  readonly #lines: LineReader;
  readonly #shell: Shell;
  readonly #hasTypedValues: boolean;
  readonly #paint = paintFor(process.stdout);
  #running: { readonly abort: AbortController; readonly endsOnClose: boolean } | null = null;
  #isClosed = false;
  #exitCode = 0;
  #handled = 0;
  #received = 0;
  /** The lines up to this number do not run, as after Ctrl-C. */
  #discardUpTo = 0;

  constructor(lines: LineReader, shell: Shell, hasTypedValues: boolean) {
    this.#lines = lines;
    this.#shell = shell;
    this.#hasTypedValues = hasTypedValues;
    lines.on('line', () => {
      this.#received += 1;
    });
    lines.on('close', () => {
      this.#isClosed = true;
      if (this.#running?.endsOnClose) this.#running.abort.abort();
    });
    lines.on('SIGINT', () => this.#interrupt());
    shell.locks.on('waiting', printLine);
    shell.locks.on('lost', (message) => {
      if (shell.isTerminal && !this.#running && !this.#isClosed) printAbovePrompt(lines, message);
      else printLine(message);
      this.#discardUnprotectedLines();
    });
    shell.locks.on('signal', (signal) => this.#end(exitCodeOf(signal)));
  }

  /** Resolves to the exit code. */
  async run(): Promise<number> {
    const lines = this.#lines;
    lines.prompt();
    for await (const [line] of on(lines, 'line', { close: ['close'] })) {
      this.#handled += 1;
      if (this.#handled > this.#discardUpTo) await this.#handle(line);
      if (!this.#isClosed && this.#handled === this.#received) lines.prompt();
    }
    return this.#exitCode;
  }

  async #handle(line: string | Undecodable): Promise<void> {
    const [firstWord = '', topic] = typeof line === 'string' ? line.trim().split(/\s+/) : [];
    if (firstWord === 'exit' || firstWord === 'quit') return this.#end(this.#exitCode);
    if (firstWord === 'help' || firstWord === '?') return printLine(formatShellHelp(topic));
    const isLock = findLibraryCommand(line)?.name === 'lock';
    const hasSucceeded = await this.#runCommand(line, isLock);
    if (hasSucceeded) return;
    // A user has seen the error, but a script has only the exit code.
    if (!this.#shell.isTerminal) this.#exitCode ||= 1;
    if (isLock) this.#discardUnprotectedLines();
  }

  async #runCommand(line: string | Undecodable, isLock: boolean): Promise<boolean> {
    const parsed = parseShellLine(line, this.#hasTypedValues);
    const command = this.#shell.isTerminal ? parsed : locate(parsed, line, this.#handled);
    if (command.kind === 'Invalid') printLine(this.#paint('red', command.message));
    if (command.kind === 'Invalid' || command.kind === 'Blank') return command.kind === 'Blank';
    const isWatch = command.kind === 'Request' && command.op === WATCH;
    // A pipe usually ends long before its last line has run, so only Ctrl-D cancels `lock`.
    const endsOnClose = isWatch || (isLock && this.#shell.isTerminal);
    if (endsOnClose && this.#isClosed) return isWatch;
    const abort = new AbortController();
    this.#running = { abort, endsOnClose };
    const context = { ...this.#shell, paint: this.#paint, abort: abort.signal };
    const hasSucceeded = await runShellCommand(command, context);
    this.#running = null;
    return hasSucceeded;
  }

  /** Ctrl-C discards queued lines and cancels the current wait or input, but does not exit. */
  #interrupt(): void {
    printLine('^C');
    this.#discardUpTo = this.#received;
    if (this.#running) return this.#running.abort.abort();
    // Clear the input by sending Ctrl-E (end of line) and Ctrl-U (delete to the start).
    this.#lines.write(null, { ctrl: true, name: 'e' });
    this.#lines.write(null, { ctrl: true, name: 'u' });
    this.#lines.prompt();
  }

  /** Discards the lines behind a lock that has failed or is lost, because they may rely on it. */
  #discardUnprotectedLines(): void {
    if (this.#discardUpTo === Number.POSITIVE_INFINITY) return;
    if (this.#shell.isTerminal) {
      this.#discardUpTo = this.#received;
      return;
    }
    warn('raftmq: the remaining lines do not run, because the shell does not hold the lock');
    this.#end(1);
  }

  #end(exitCode: number): void {
    this.#exitCode = exitCode;
    this.#discardUpTo = Number.POSITIVE_INFINITY;
    this.#running?.abort.abort();
    this.#lines.close();
  }
}
