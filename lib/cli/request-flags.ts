import type { LineCommand } from './request-parser.ts';

/** A command-line switch that sets a boolean argument of the request. */
type Flag = readonly [argument: string, help: string];
type Flags = Readonly<Record<string, Flag>>;

const LISTING_FLAGS: Flags = {
  reverse: ['reverse', 'list the keys in descending order'],
  'keys-only': ['keysOnly', 'list the keys without their values'],
};
const DELETE_FLAGS: Flags = {
  all: ['all', 'allow an empty P or TO, which deletes every key, or every key from FROM on'],
  'no-atomic': ['inParts', 'delete any number of keys, in parts'],
};

const FLAGS_BY_COMMAND: Readonly<Record<string, Flags>> = {
  range: { ...LISTING_FLAGS, count: ['countOnly', 'print only the number of keys'] },
  prefix: LISTING_FLAGS,
  'delete-prefix': DELETE_FLAGS,
  'delete-range': DELETE_FLAGS,
  changes: {
    'with-leases': ['withLeases', 'show the lease of each key that was written with one'],
  },
};

function flagsOf({ name }: LineCommand): readonly (readonly [name: string, flag: Flag])[] {
  return Object.entries(FLAGS_BY_COMMAND[name] ?? {});
}

/** Returns a command's flags as rows of an option table. */
export function flagOptions(command: LineCommand): Record<string, readonly [null, string]> {
  return Object.fromEntries(flagsOf(command).map(([name, [, help]]) => [name, [null, help]]));
}

/** Returns the arguments for the given flags. The others are omitted, since old nodes reject them. */
export function flagArguments(
  command: LineCommand,
  options: Readonly<Record<string, string>>,
): Record<string, true> {
  const given = flagsOf(command).filter(([name]) => options[name] !== undefined);
  return Object.fromEntries(given.map(([, [argument]]) => [argument, true]));
}
