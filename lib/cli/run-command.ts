import { printable } from '../util/characters.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { ConfigError } from '../util/errors.ts';
import { version } from '../util/version.ts';
import { listOptionNames, parseCommandLine, separateProgram } from './arguments.ts';
import {
  COMMANDS,
  formatHelp,
  formatSettingsHelp,
  REQUEST_COMMANDS,
  rawCommand,
  type Subcommand,
} from './commands.ts';
import { printError, toErrorReport } from './errors.ts';
import { refuseKeptOptions } from './npm/kept-options.ts';
import { formatInvocation } from './program.ts';
import { suggestCommand } from './request-parser.ts';
import { warn } from './terminal.ts';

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
    if (error instanceof ConfigError) {
      for (const problem of error.problems) warn(`raftmq: ${printable(problem)}`);
      return 2;
    }
    printError(toErrorReport(error));
    return 1;
  }
}

async function dispatch(argv: readonly string[]): Promise<number> {
  const [name = '', ...words] = argv;
  checkNpmOptions(argv);
  if (name === '') {
    process.stderr.write(formatHelp(null));
    return 2;
  }
  if (name === '--version' || name === '-v') return print(`${version()}\n`);
  if (name === 'help' || name === '--help' || name === '-h') return printHelp(words[0]);
  const command = lookUpCommand(name);
  const rest = command.wrapsProgram ? separateProgram(words, command.options) : words;
  // Arguments after -- are data, or belong to another program.
  const flags = rest.includes('--') ? rest.slice(0, rest.indexOf('--')) : rest;
  if (flags.includes('--help') || flags.includes('-h')) return print(formatHelp(command));
  const { run } = await command.load();
  // A command whose synopsis is empty or starts with an option takes no positional arguments.
  const allowPositionals = /^\[?\w/.test(command.synopsis);
  return await run(
    parseCommandLine(rest, command.options, allowPositionals, !command.isStandalone),
  );
}

/** The command need not be the first argument, because npm passes on the FILE of `--config FILE`. */
function checkNpmOptions(argv: readonly string[]): void {
  const name = argv.find((word) => findCommand(word) !== undefined);
  const { options = {}, isStandalone } = findCommand(name ?? '') ?? {};
  refuseKeptOptions(listOptionNames(options, !isStandalone), name);
}

function printHelp(topic: string | undefined): number {
  if (topic === undefined) return print(formatHelp(null));
  return print(topic === 'settings' ? formatSettingsHelp() : formatHelp(lookUpCommand(topic)));
}

function print(text: string): number {
  process.stdout.write(text);
  return 0;
}

const ALL_COMMANDS: readonly Subcommand[] = [...COMMANDS, ...REQUEST_COMMANDS];

function findCommand(name: string): Subcommand | undefined {
  if (name.trimStart().startsWith('{')) return rawCommand(name);
  return ALL_COMMANDS.find((known) => known.name === name);
}

function lookUpCommand(name: string): Subcommand {
  const command = findCommand(name);
  if (command !== undefined) return command;
  const names = ALL_COMMANDS.map((known) => known.name);
  const suggested = suggestCommand(name, names);
  const hint =
    suggested === null
      ? `to list the commands, run: ${formatInvocation('help')}`
      : `did you mean ${suggested}?`;
  return throwConfigError(`unknown command ${JSON.stringify(name)}; ${hint}`);
}
