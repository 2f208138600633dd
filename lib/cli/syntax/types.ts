import type { ValueType } from '../../../config/values.ts';

/** What a command accepts. It is data, so that help and usage errors need not load the command. */
export type Syntax = {
  readonly summary: string;
  /** The arguments in the notation of commander, such as `<QUEUE> [VALUE]`. */
  readonly arguments?: string;
  /** The allowed values of the first argument. */
  readonly actions?: readonly string[];
  readonly options: OptionTable;
  /** Sets of choices, of which only one may be given. A choice can be several options. */
  readonly exclusive?: readonly (readonly (string | readonly string[])[])[];
  /** The options that only qualify others, each with the options of which it needs one. */
  readonly requires?: Readonly<Record<string, readonly string[]>>;
  /** True if the command accepts neither settings nor `--config`. */
  readonly isStandalone?: true;
  /** True if the second argument starts the command line of another program. */
  readonly wrapsProgram?: true;
  /** Additional help text, printed after the options. */
  readonly manual?: string;
};

/** The options of one command, by name. */
export type OptionTable = Readonly<Record<string, OptionSpec>>;

/**
 * Describes one option. `value` is the placeholder shown in the help, or null for a boolean flag. One
 * that ends in `...` collects a list. If `extra` is a ValueType, that type parses and validates the
 * value. If `extra` is a string, it is the value of a bare `--name`.
 */
export type OptionSpec = readonly [
  value: string | null,
  description: string,
  extra?: string | ValueType,
];

/**
 * The parsed options: true for a flag, the parsed value for a typed option, and otherwise a string.
 */
export type OptionValues<Table> = {
  readonly [Name in keyof Table]?: Table[Name] extends readonly [null, ...unknown[]]
    ? true
    : Table[Name] extends readonly [string, string, ValueType<infer Value>]
      ? Value
      : Table[Name] extends readonly [`${string}...`, string]
        ? readonly string[]
        : string;
};

/** The part of a command line that selects the configuration. */
export type ConfigArgs = {
  /** The settings given as options, by path, such as `raft.heartbeat`. */
  readonly settings: Readonly<Record<string, string>>;
  readonly configFile: string | null;
};

export type ParsedArgs<S extends Pick<Syntax, 'options'>> = ConfigArgs & {
  readonly options: OptionValues<S['options']>;
  readonly positionals: readonly string[];
};
