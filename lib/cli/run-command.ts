import { printable } from '../util/characters.ts';
import { refuse } from '../util/config-errors.ts';
import { ConfigError } from '../util/errors.ts';
import { version } from '../util/version.ts';
import { readArguments } from './arguments.ts';
import { ASKING, COMMANDS, type Command, help, rawCommand, settingsHelp } from './commands.ts';
import { complain, faultOf } from './errors.ts';
import { command as typed } from './program.ts';
import { meantBy } from './request-parser.ts';
import { warn } from './terminal.ts';

/** @returns the exit code: 0 done or cleanly stopped, 1 failed, 2 bad usage or configuration. */
export async function runCommand(argv: readonly string[]): Promise<number> {
  try {
    return await carryOut(argv);
  } catch (error) {
    return fail(error);
  }
}

async function carryOut(argv: readonly string[]): Promise<number> {
  const [name = '', ...rest] = argv;
  if (name === '') {
    process.stderr.write(help(null));
    return 2;
  }
  if (name === '--version' || name === '-v') return print(`${version()}\n`);
  if (name === 'help' || name === '--help' || name === '-h') return helpWith(rest[0]);
  const command = find(name);
  if (rest.includes('--help') || rest.includes('-h')) return print(help(command));
  const { run } = await command.load();
  // a synopsis that begins with an option, or with nothing, has no place for words
  const takesWords = /^\[?\w/.test(command.synopsis);
  return await run(readArguments(rest, command.options, takesWords, !command.isBare));
}

function helpWith(topic: string | undefined): number {
  if (topic === undefined) return print(help(null));
  return print(topic === 'settings' ? settingsHelp() : help(find(topic)));
}

function print(text: string): number {
  process.stdout.write(text);
  return 0;
}

function find(name: string): Command {
  if (name.trimStart().startsWith('{')) return rawCommand(name);
  const commands = [...COMMANDS, ...ASKING];
  const command = commands.find((known) => known.name === name);
  if (command !== undefined) return command;
  const names = commands.map((known) => known.name);
  const meant = meantBy(name, names);
  const hint = meant === null ? `${typed('help')} lists them` : `did you mean ${meant}?`;
  return refuse(`${JSON.stringify(name)} is no command; ${hint}`);
}

function fail(error: unknown): number {
  if (error instanceof ConfigError) {
    for (const problem of error.problems) warn(`raftmq: ${printable(problem)}`);
    return 2;
  }
  complain(faultOf(error));
  return 1;
}
