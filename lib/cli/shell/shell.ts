import { connect } from '../../client/client.ts';
import type { ParsedArgs } from '../arguments.ts';
import { adviseOnce, parseTimeout, resolveTarget } from '../connection-options.ts';
import { printLine, warn } from '../terminal.ts';
import { complete, type LineReader, openHistory, pipedLines, terminalLines } from './lines.ts';
import { ShellLocks } from './locks.ts';
import { Repl } from './repl.ts';

/** `raftmq shell`: an interactive prompt for requests, with completion and history. */
export async function run(args: ParsedArgs): Promise<number> {
  const target = resolveTarget(args);
  const isTerminal = process.stdin.isTTY === true;
  const hasTypedValues = args.options['typed'] !== undefined;
  // A script may run before the cluster that it started is ready, so wait unless a user is typing.
  const client = connect({
    ...target.options,
    ...parseTimeout(args),
    awaitStart: !isTerminal,
    rawValues: hasTypedValues,
  });
  const history = openHistory(isTerminal ? args.options['history'] : 'none');
  let historyLines: readonly string[] = history.lines;
  const locks = new ShellLocks(client, parseTimeout(args).timeoutMs);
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
  process.stdout.prependListener('error', warnAboutClosedOutput);
  const shell = { client, locks, isTerminal, advise: adviseOnce(target) };
  const exitCode = await new Repl(lines, shell, hasTypedValues).run();
  process.stdout.off('error', warnAboutClosedOutput);
  // This releases the locks. It comes first, because printing fails if the terminal has hung up.
  await client.close();
  if (isTerminal) printLine('');
  const problem = history.save(historyLines);
  if (problem !== null) warn(problem);
  return exitCode;
}

function warnAboutClosedOutput({ message }: Error): void {
  warn(
    `raftmq: cannot print: ${message}. Further commands do not run; redirect the output to a file`,
  );
}
