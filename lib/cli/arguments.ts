import { parseArgs } from 'node:util';
import { isPipe, readConfigFile } from '../../config/file.ts';
import { loadConfig } from '../../config/load.ts';
import { type Config, PATHS, valueAt } from '../../config/schema.ts';
import { nameOf, REPLACEMENT, strayIn } from '../util/characters.ts';
import { refuse } from '../util/config-errors.ts';
import { nearest } from '../util/suggest.ts';
import { CONFIG_OPTIONS, type Option, type OptionTable } from './options.ts';

export type Arguments = {
  /** The command's own options that were given. A switch has the value ''. */
  readonly options: Readonly<Record<string, string>>;
  readonly settings: Readonly<Record<string, string>>;
  readonly configFile: string | null;
  readonly words: readonly string[];
};

const ALIASES: Readonly<Record<string, string>> = { log: 'log.level', record: 'record.bytes' };

/**
 * Every setting is an option by its path: `--raft.heartbeat 40`.
 * @throws {ConfigError} with all that cannot be understood.
 */
export function readArguments(
  argv: readonly string[],
  own: OptionTable,
  takesWords = false,
  takesSettings = true,
): Arguments {
  const words: string[] = [];
  const options: Record<string, string> = {};
  const settings: Record<string, string> = {};
  let configFile = process.env['RAFTMQ_CONFIG'] || null;
  const problems: string[] = [];
  const common = takesSettings ? [...Object.keys(CONFIG_OPTIONS), ...PATHS] : [];
  const names = [...Object.keys(own), ...common];
  const given = new Set<string>();

  for (const word of argv) {
    if (word.includes(REPLACEMENT)) problems.push(`${show(word)} ${strayIn(word)}`);
  }
  let unknownBefore = false;
  let isEnded = false;
  for (const token of tokens(argv, own, names)) {
    const maybeValue = unknownBefore;
    unknownBefore = false;
    isEnded ||= token.kind === 'option-terminator';
    if (token.kind === 'positional' && !isEnded && DASH.test(token.value)) {
      problems.push(`${show(token.value)} begins with ${nameOf(token.value[0] ?? '')}: write --`);
      continue;
    }
    if (token.kind === 'positional' && !maybeValue) {
      if (takesWords) words.push(token.value);
      else problems.push(`${show(token.value)}: nothing is expected here`);
    }
    if (token.kind !== 'option') continue;
    const { name, rawName, value } = token;
    const path = ALIASES[name] ?? name;
    unknownBefore = !names.includes(name);
    const problem = unknownBefore
      ? unknownOption(rawName, names)
      : optionProblem(token, own[name] ?? CONFIG_OPTIONS[name] ?? null, given.has(path));
    given.add(path);
    if (problem !== null) problems.push(problem);
    else if (Object.hasOwn(own, name) && path === name) options[name] = value ?? '';
    else if (name === 'config') configFile = value ?? '';
    else settings[path] = value ?? String(own[name]?.[2] ?? '');
  }
  if (problems.length > 0) refuse(...problems);
  return { options, settings, configFile, words };
}

/** What editors and web pages make of the two hyphens of an option. */
const DASH = /^[\u2010-\u2015\u2212]/;

type OptionToken = Extract<ReturnType<typeof tokens>[number], { readonly kind: 'option' }>;

function tokens(argv: readonly string[], own: OptionTable, names: readonly string[]) {
  const types = names.map((name) => {
    const [value, , more] = own[name] ?? [];
    const isSwitch = value === null || typeof more === 'string';
    return [name, { type: isSwitch ? ('boolean' as const) : ('string' as const) }] as const;
  });
  const { tokens: found } = parseArgs({
    // a number is a word, whatever it begins with
    args: argv.map((word) => (/^-\.?\d/.test(word) ? NUMBER + word : word)),
    options: Object.fromEntries(types),
    strict: false, // it would stop at the first fault, and knows no near names
    tokens: true,
  });
  return found.map((token) => {
    if (!('value' in token) || !token.value?.startsWith(NUMBER)) return token;
    return { ...token, value: token.value.slice(NUMBER.length) };
  });
}

/** No argument of a program can hold it. */
const NUMBER = '\0';

function optionProblem(token: OptionToken, own: Option | null, again: boolean): string | null {
  const { rawName, value, inlineValue } = token;
  if (again) return `${rawName} is given twice`;
  const [expected = 'VALUE', , more] = own ?? [];
  if (expected === null) {
    return value === undefined ? null : `${rawName} takes no value; found ${show(value)}`;
  }
  if (typeof more === 'string' && value === undefined) return null;
  if (value === undefined || value === '' || (inlineValue !== true && value.startsWith('--'))) {
    return `${rawName} needs a value: ${rawName} ${expected}`;
  }
  return null;
}

function unknownOption(rawName: string, names: readonly string[]): string {
  const near = nearest(rawName.replace(/^-+/, ''), names);
  return `${rawName} is no option${near === null ? '; --help lists them' : `; did you mean --${near}?`}`;
}

/** What came through a pipe (`--config <(…)`) can be read only once: others are told it in settings. */
export function withoutPipe(given: Arguments, config: Config): Arguments {
  const { configFile } = given;
  if (configFile === null || !isPipe(configFile)) return given;
  const tree = readConfigFile(configFile);
  const settings = { ...given.settings };
  for (const path of PATHS) {
    const value = valueAt(config, path);
    if (valueAt(tree, path) !== undefined) {
      settings[path] = typeof value === 'string' ? value : JSON.stringify(value);
    }
  }
  return { ...given, configFile: null, settings };
}

export function argvOf(
  { settings, configFile }: Pick<Arguments, 'settings' | 'configFile'>,
  instead: Readonly<Record<string, string>> = {},
): readonly string[] {
  return [
    ...(configFile === null ? [] : [`--config=${configFile}`]),
    ...Object.entries({ ...settings, ...instead }).map(([path, value]) => `--${path}=${value}`),
  ];
}

/** What a client needs to know of them: where the nodes are, and with which key it comes in. */
export function clientArgvOf({ settings, configFile }: Arguments): readonly string[] {
  const needed = Object.entries(settings).filter(([path]) => /^(?:nodes$|access\.)/.test(path));
  return argvOf({ settings: Object.fromEntries(needed), configFile });
}

export function configOf(given: Arguments): Config {
  const { nodes, ...others } = given.settings;
  const isCount = nodes !== undefined && !/^\s*[[{]/.test(nodes);
  const flags = isCount ? others : given.settings;
  const file = given.configFile;
  const config = loadConfig({ flags, useEnvironment: true, file });
  if (!isCount) return config;
  const count = /^\d+$/.test(nodes) ? Number(nodes) : 0;
  if (count > 0 && count <= config.nodes.length) {
    return { ...config, nodes: config.nodes.slice(0, count) };
  }
  refuse(
    `--nodes ${nodes}: the configuration has ${config.nodes.length} nodes; allowed is a number from 1 to ${config.nodes.length}, or the nodes themselves as JSON`,
  );
}

const show = (text: string): string => JSON.stringify(text);
