import { type Command, CommanderError } from 'commander';
import { printable } from '../util/characters.ts';
import { ConfigError } from '../util/errors.ts';
import { version } from '../util/version.ts';
import { COMMANDS, REQUEST_COMMANDS, rawCommand, type Subcommand } from './commands.ts';
import { printError, toErrorReport } from './errors.ts';
import { addOptions, CommandLine, createCommand, readArgs } from './parser.ts';
import { warn } from './terminal.ts';

export { exitNow } from '../util/exit.ts';

/**
 * Runs a `raftmq` command line.
 *
 * @returns 0 after success or a clean stop, 1 after a failure, or 2 for invalid usage or
 * configuration.
 */
export async function runCommand(argv: readonly string[]): Promise<number> {
  try {
    return await dispatch(argv);
  } catch (error) {
    // commander has printed the version or the help, which is an error if no command was given.
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    if (error instanceof ConfigError) {
      for (const problem of error.problems) warn(`raftmq: ${printable(problem)}`);
      return 2;
    }
    printError(toErrorReport(error));
    return 1;
  }
}

const MANUAL = `
DIR is a data directory, and DIR/N is the directory of node N, such as data/1. To reach the node of an
application, give any command that connects to a cluster the option --data DIR.`;
const REQUESTS =
  'Requests to a running cluster (VALUE is JSON or plain text; use - to read it from standard input):';

async function dispatch(argv: readonly string[]): Promise<number> {
  const [first = '', second = '-'] = argv;
  if (['--help', '-h'].includes(first) && !second.startsWith('-'))
    return await dispatch(['help', second]);
  if (first === '--kill-watched')
    return (await import('./supervision/watchdog.ts')).killWatched(Number(second));
  const raw = rawCommand(first);
  const program = new CommandLine('raftmq')
    .description('Replicated keys, locks and work queues (Raft over ZeroMQ)')
    .version(version(), '-v, --version', 'print the version')
    .enablePositionalOptions()
    .addHelpText('after', MANUAL);
  let exitCode = 0;
  const add = (subcommand: Subcommand): void => {
    const command = createCommand(subcommand.name, subcommand).action(async () => {
      const args = readArgs(command, subcommand);
      exitCode = await (await subcommand.load()).run(args);
    });
    // Creating the options of all commands would slow down the start of each.
    program.addCommand(command).hook('preSubcommand', (_, chosen) => {
      if (chosen === command) addOptions(command, subcommand, argv);
    });
  };
  // Only the help and the suggestion for an unknown name need the other commands.
  const named = [...COMMANDS, ...REQUEST_COMMANDS].find(({ name }) => name === first);
  if (named) add(named);
  else {
    COMMANDS.forEach(add);
    addHelpCommand(program);
    program.commandsGroup(REQUESTS);
    [...REQUEST_COMMANDS, raw].forEach(add);
  }
  const isRaw = first.trimStart().startsWith('{');
  await program.parseAsync(isRaw ? argv.with(0, raw.name) : argv, { from: 'user' });
  return exitCode;
}

function addHelpCommand(program: Command): void {
  program
    .command('help [COMMAND]')
    .allowExcessArguments()
    .description('show the options of a command; help settings lists all settings')
    .action(async (topic: string | undefined) => {
      if (topic === undefined) program.help();
      else if (topic === 'settings') (await import('./commands/help-settings.ts')).run();
      else if (program.commands.some((it) => it.name() === topic))
        await dispatch([topic, '--help']);
      else program.error(`error: unknown command '${topic}'`);
    });
}
