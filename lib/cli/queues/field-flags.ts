/** Derives the flags of the commands from the tables of settings and job options in queue-fields.ts. */

import { integer, type ValueType } from '../../../config/values.ts';
import { excludeRemoval } from '../../protocol/client/field-spec.ts';
import type { Argument, ArgumentTable } from '../../protocol/client/operations.ts';
import type { OptionSpec, OptionTable } from '../syntax/types.ts';

/** Parsed flags by their names, or options by their names in the library. */
export type Values = Readonly<Record<string, unknown>>;

/** Returns the flags of the rows of a table. */
export function describeFlags(table: ArgumentTable): OptionTable {
  const options: Record<string, OptionSpec> = {};
  for (const argument of Object.values(table)) {
    const { type, fields, flag, help = '' } = argument;
    if (fields) Object.assign(options, describeFlags(fields));
    if (flag === undefined) continue;
    const [name, value] = flag;
    options[name] = type === 'uint' ? [value, help, toValueType(argument)] : [value, help];
  }
  return options;
}

/** Returns the parser of an integer flag, which may also accept a word. */
function toValueType(argument: Argument): ValueType {
  const { min = 0, max = Number.MAX_SAFE_INTEGER, flag } = excludeRemoval(argument);
  const [type, word] = [integer(min, max), flag?.[2]];
  if (word === undefined) return type;
  return {
    expected: `${type.expected}, or ${word}`,
    parse: type.parse,
    validate: (value) => (value === word ? [] : type.validate(value)),
  };
}

/** Converts the given flags to the options of the library. A map is set as a whole if any of its flags is given. */
export function readFlags(table: ArgumentTable, flags: Values): Values {
  const options: Record<string, unknown> = {};
  for (const [name, { libraryName = name, flag, fields }] of Object.entries(table)) {
    if (fields && Object.keys(describeFlags(fields)).some((it) => flags[it] !== undefined)) {
      const map = readFlags(fields, flags);
      options[libraryName] = Object.values(map).includes(null) ? null : map;
    }
    const value = flag && flags[flag[0]];
    if (value === undefined) continue;
    if (value !== flag?.[2]) options[libraryName] = value;
    else if (value === 'none') options[libraryName] = null;
  }
  return options;
}

/** Formats the options that are set as the names and values of their flags. */
export function formatFlags(table: ArgumentTable, options: Values): readonly string[] {
  return Object.entries(table).flatMap(([name, { libraryName = name, flag, fields }]) => {
    const value = options[libraryName];
    if (fields) return value ? formatFlags(fields, value as Values) : [];
    if (flag === undefined || value === undefined || value === false) return [];
    return value === true ? flag[0] : `${flag[0]} ${value}${flag[1] === 'MS' ? ' ms' : ''}`;
  });
}
