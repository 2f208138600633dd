import { addOptions, createCommand, readArgs } from '../lib/cli/parser.ts';
import type { ParsedArgs, Syntax } from '../lib/cli/syntax/types.ts';

/** Parses the arguments of a program that has no subcommands, such as a benchmark. */
export function parseCommandLine<S extends Syntax>(
  argv: readonly string[],
  syntax: S,
  name = 'PROGRAM',
): ParsedArgs<S> {
  const command = createCommand(name, syntax);
  addOptions(command, syntax, argv);
  return readArgs(command.parse(argv, { from: 'user' }), syntax);
}
