import { parseArgs } from 'node:util';
import { isPipe, readConfigFile } from '../../config/file.ts';
import { loadConfig } from '../../config/load.ts';
import { type Config, PATHS, valueAt } from '../../config/schema.ts';
import { hasVariable } from '../../config/sources.ts';
import { SECRET_HINT } from '../../config/validator.ts';
import { describeCharacter, findStrayCharacter, REPLACEMENT } from '../util/characters.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { plural } from '../util/plural.ts';
import { nearest } from '../util/suggest.ts';
import { CONFIG_OPTIONS, type OptionSpec, type OptionTable } from './options.ts';

export type ParsedArgs = {
  /** The command's own options, by name. A boolean flag has the value ''. */
  readonly options: Readonly<Record<string, string>>;
  /** The settings given as options, by path, such as `raft.heartbeat`. */
  readonly settings: Readonly<Record<string, string>>;
  readonly configFile: string | null;
  readonly positionals: readonly string[];
};

/** Short option names and the setting paths that they stand for. */
const ALIASES: Readonly<Record<string, string>> = { log: 'log.level', record: 'record.bytes' };

/**
 * Parses the arguments that follow the command name. Every setting is also accepted as an option
 * named after its path, such as `--raft.heartbeat 40`.
 *
 * @throws {ConfigError} listing every invalid argument.
 */
export function parseCommandLine(
  argv: readonly string[],
  commandOptions: OptionTable,
  allowPositionals = false,
  allowSettings = true,
): ParsedArgs {
  const positionals: string[] = [];
  const options: Record<string, string> = {};
  const settings: Record<string, string> = {};
  let configFile = process.env['RAFTMQ_CONFIG'] || null;
  const problems: string[] = [];
  const names = listOptionNames(commandOptions, allowSettings);
  const seen = new Set<string>();

  for (const arg of argv) {
    if (arg.includes(REPLACEMENT)) problems.push(`${quote(arg)} ${findStrayCharacter(arg)}`);
  }
  let followsUnknown = false;
  let isAfterTerminator = false;
  for (const token of tokenize(argv, commandOptions, names)) {
    const mayBeUnknownOptionValue = followsUnknown;
    followsUnknown = false;
    isAfterTerminator ||= token.kind === 'option-terminator';
    if (token.kind === 'positional' && !isAfterTerminator && TYPOGRAPHIC_DASH.test(token.value)) {
      problems.push(
        `${quote(token.value)} starts with ${describeCharacter(token.value[0] ?? '')}; options start with two hyphens (--)`,
      );
      continue;
    }
    if (token.kind === 'positional' && !mayBeUnknownOptionValue) {
      if (allowPositionals) positionals.push(token.value);
      else problems.push(`unexpected argument ${quote(token.value)}`);
    }
    if (token.kind !== 'option') continue;
    const { name, rawName, value } = token;
    const path = ALIASES[name] ?? name;
    followsUnknown = !names.includes(name);
    const problem = followsUnknown
      ? formatUnknownOption(rawName, names)
      : validateOption(token, commandOptions[name] ?? CONFIG_OPTIONS[name] ?? null, seen.has(path));
    seen.add(path);
    if (problem !== null) problems.push(problem);
    else if (Object.hasOwn(options, name)) options[name] += LIST_SEPARATOR + value;
    else if (Object.hasOwn(commandOptions, name) && path === name) options[name] = value ?? '';
    else if (name === 'config') configFile = value ?? '';
    else settings[path] = value ?? String(commandOptions[name]?.[2] ?? '');
  }
  if (problems.length > 0) throwConfigError(...problems);
  return { options, settings, configFile, positionals };
}

/** Returns the names of all options that a command accepts, without their leading hyphens. */
export function listOptionNames(
  commandOptions: OptionTable,
  allowSettings = true,
): readonly string[] {
  const sharedNames = allowSettings ? [...Object.keys(CONFIG_OPTIONS), ...PATHS] : [];
  return [...Object.keys(commandOptions), ...sharedNames];
}

/** Joins the values of a repeated option. It cannot occur in a real command-line argument. */
const LIST_SEPARATOR = '\0';

/** Returns the values of an option that may be repeated, because its placeholder ends in `...`. */
export function listOption({ options }: ParsedArgs, name: string): readonly string[] {
  return options[name]?.split(LIST_SEPARATOR) ?? [];
}

/**
 * Normalizes `NAME [--] PROGRAM...` to have the `--`, so that the program gets the remaining
 * arguments. If no name precedes `--`, as happens with an unset shell variable, the name is empty.
 */
export function separateProgram(
  argv: readonly string[],
  commandOptions: OptionTable,
): readonly string[] {
  const tokens = tokenize(argv, commandOptions, listOptionNames(commandOptions));
  const [first, second] = tokens.filter(({ kind }) => kind !== 'option');
  if (first?.kind === 'option-terminator') {
    // A name that starts with a hyphen can only be given after `--`, and is not a program.
    const isName = argv[first.index + 1]?.startsWith('-');
    return isName ? argv : argv.toSpliced(first.index, 0, '');
  }
  return second?.kind === 'positional' ? argv.toSpliced(second.index, 0, '--') : argv;
}

/** Matches the dashes that editors and web pages substitute for the two hyphens of an option. */
const TYPOGRAPHIC_DASH = /^[\u2010-\u2015\u2212]/;

type OptionToken = Extract<ReturnType<typeof tokenize>[number], { readonly kind: 'option' }>;

function tokenize(argv: readonly string[], commandOptions: OptionTable, names: readonly string[]) {
  const types = names.map((name) => {
    const [value, , extra] = commandOptions[name] ?? [];
    const isSwitch = value === null || typeof extra === 'string';
    return [name, { type: isSwitch ? ('boolean' as const) : ('string' as const) }] as const;
  });
  const { tokens: parsed } = parseArgs({
    // Mark negative numbers, so that parseArgs does not mistake them for options.
    args: argv.map((arg) => (/^-\.?\d/.test(arg) ? NUMBER_MARKER + arg : arg)),
    options: Object.fromEntries(types),
    strict: false, // Strict mode stops at the first error and cannot suggest similar names.
    tokens: true,
  });
  return parsed.map((token) => {
    if (!('value' in token) || !token.value?.startsWith(NUMBER_MARKER)) return token;
    return { ...token, value: token.value.slice(NUMBER_MARKER.length) };
  });
}

/** A NUL character, which cannot occur in a real command-line argument. */
const NUMBER_MARKER = '\0';

function validateOption(
  token: OptionToken,
  spec: OptionSpec | null,
  isRepeated: boolean,
): string | null {
  const { rawName, value, inlineValue } = token;
  const [expected = 'VALUE', , extra] = spec ?? [];
  if (isRepeated && !expected?.endsWith('...')) return `${rawName} is specified more than once`;
  if (expected === null) {
    return value === undefined ? null : `${rawName} does not take a value; found ${quote(value)}`;
  }
  if (typeof extra === 'string' && value === undefined) return null;
  if (value === undefined || value === '' || (inlineValue !== true && value.startsWith('--'))) {
    return `${rawName} requires a value: ${rawName} ${expected}`;
  }
  return null;
}

function formatUnknownOption(rawName: string, names: readonly string[]): string {
  if (rawName === '--secret') return `unknown option --secret; ${SECRET_HINT}`;
  const closest = nearest(rawName.replace(/^-+/, ''), names);
  return `unknown option ${rawName}; ${closest === null ? 'use --help to list the options' : `did you mean --${closest}?`}`;
}

/**
 * Converts a config file that is a pipe (`--config <(…)`) into explicit settings. A pipe can be
 * read only once, so child processes cannot read it themselves.
 */
export function inlinePipedConfig(args: ParsedArgs, config: Config): ParsedArgs {
  const { configFile } = args;
  if (configFile === null || !isPipe(configFile)) return args;
  const fileSettings = readConfigFile(configFile);
  const settings = { ...args.settings };
  for (const path of PATHS) {
    const value = valueAt(config, path);
    if (valueAt(fileSettings, path) !== undefined) {
      settings[path] = typeof value === 'string' ? value : JSON.stringify(value);
    }
  }
  return { ...args, configFile: null, settings };
}

/** Converts the settings and the config file back to arguments, for a child process. */
export function toArgv(
  { settings, configFile }: Pick<ParsedArgs, 'settings' | 'configFile'>,
  overrides: Readonly<Record<string, string>> = {},
): readonly string[] {
  return [
    ...(configFile === null ? [] : [`--config=${configFile}`]),
    ...Object.entries({ ...settings, ...overrides }).map(([path, value]) => `--${path}=${value}`),
  ];
}

/** Returns only the arguments that a client needs: the node list and the credentials. */
export function toClientArgv({ settings, configFile }: ParsedArgs): readonly string[] {
  const clientSettings = Object.entries(settings).filter(([path]) =>
    /^(?:nodes$|access\.)/.test(path),
  );
  return toArgv({ settings: Object.fromEntries(clientSettings), configFile });
}

/** Returns true if an option, a variable or the config file gives a top-level setting. */
export function isConfigured(
  { settings, configFile }: ParsedArgs,
  path: 'nodes' | 'cluster',
): boolean {
  return (
    path in settings ||
    hasVariable(path) ||
    (configFile !== null && path in readConfigFile(configFile))
  );
}

/** Loads the configuration. `--nodes` is either a JSON node list or a count of configured nodes. */
export function resolveConfig(args: ParsedArgs): Config {
  const { nodes, ...others } = args.settings;
  const isCount = nodes !== undefined && !/^\s*[[{]/.test(nodes);
  const flags = isCount ? others : args.settings;
  const file = args.configFile;
  const config = loadConfig({ flags, useEnvironment: true, file });
  if (!isCount) return config;
  const count = /^\d+$/.test(nodes) ? Number(nodes) : 0;
  if (count > 0 && count <= config.nodes.length) {
    return { ...config, nodes: config.nodes.slice(0, count) };
  }
  throwConfigError(
    `--nodes ${nodes}: the configuration has ${plural(config.nodes.length, 'node')}; ` +
      `expected a count from 1 to ${config.nodes.length}, or a node list as JSON`,
  );
}

const quote = (text: string): string => JSON.stringify(text);
