import type { Provider } from 'nconf';
import { nearest } from '../lib/util/suggest.ts';
import { PATHS } from './schema.ts';
import { type SettingError, type StoreEntry, toTree, Validator } from './validator.ts';

/** A flag or variable as nconf passes it to a store's `transform`. */
type RawEntry = { readonly key: string; readonly value: string };

/**
 * Adds an argv store for the flags and returns their errors. The store receives the flags that the CLI
 * has already tokenized, because its own parser would turn `--cluster 007` into a number and accept
 * repeated or unknown flags.
 */
export function addFlags(
  provider: Provider,
  flags: Readonly<Record<string, string>>,
): readonly SettingError[] {
  const validator = new Validator();
  const transform = ({ key, value }: RawEntry): StoreEntry | null =>
    validator.string(key, value, `--${key}`);
  provider.add('flags', { type: 'argv', argv: flags, transform });
  return validator.errors;
}

/** Adds the settings of an embedding program, given by path or by section, and returns their errors. */
export function addProgramSettings(
  provider: Provider,
  settings: Readonly<Record<string, unknown>>,
): readonly SettingError[] {
  const validator = new Validator();
  const origin = 'passed by the program';
  const entries = Object.entries(settings).flatMap(([path, value]) =>
    typeof value === 'string' && PATHS.includes(path)
      ? (validator.string(path, value, origin) ?? [])
      : validator.tree({ [path]: value }, origin),
  );
  provider.add('program', { type: 'literal', store: toTree(entries) });
  return validator.errors;
}

const VARIABLE_PREFIX = 'RAFTMQ_';

/** The secret, and the variables that configure commands or that `lock` and `work` set. They are not settings. */
const CLI_VARIABLES: readonly string[] = [
  'RAFTMQ_CONFIG',
  'RAFTMQ_ENDPOINTS',
  'RAFTMQ_KEYS',
  'RAFTMQ_SECRET',
  'RAFTMQ_FENCE',
  'RAFTMQ_LOCK_KEY',
  'RAFTMQ_QUEUE',
  'RAFTMQ_JOB_ID',
  'RAFTMQ_JOB_ATTEMPT',
  'RAFTMQ_JOB_DELIVERY',
  'RAFTMQ_JOB_KEY',
  'RAFTMQ_JOB_GROUP',
  'RAFTMQ_JOB_TICK_AT',
];

/** Matches the `NAME=value` pairs that Kubernetes and Docker inject for a service named raftmq. */
const SERVICE_VARIABLE =
  /^\w*(?:_SERVICE_(?:HOST|PORT)(?:_\w+)?=|_PORT_\d+_\w+=|_PORT=\w+:\/\/|_ENV_\w+=|_NAME=\/)/;

/**
 * Adds an env store for variables such as `RAFTMQ_raft__heartbeat` and returns their errors. Names are
 * case-insensitive, because many tools pass only uppercase names.
 */
export function addEnvironment(provider: Provider): readonly SettingError[] {
  const validator = new Validator();
  const variablesByPath = new Map<string, string>();
  const transform = ({ key: name, value }: RawEntry): StoreEntry | null => {
    if (!isSettingVariable(name, value)) return null;
    const spelling = name.slice(VARIABLE_PREFIX.length).replaceAll('__', '.').toLowerCase();
    const path = PATHS.find((known) => known.toLowerCase() === spelling);
    if (path === undefined) {
      const intended = nearest(spelling, PATHS);
      const hint = intended === null ? '' : `; did you mean ${variableName(intended)}?`;
      return validator.reject(intended, `unknown setting ${name} in the environment${hint}`);
    }
    const first = variablesByPath.get(path);
    if (first !== undefined) {
      const message = `${path} is set twice in the environment, as ${first} and ${name}; unset one`;
      return validator.reject(path, message);
    }
    variablesByPath.set(path, name);
    return validator.string(path, value, `${name} in the environment`);
  };
  provider.add('environment', { type: 'env', transform });
  return validator.errors;
}

/** Returns true if the environment has a variable for this setting, in any case. */
export function hasVariable(path: string): boolean {
  const variable = variableName(path).toUpperCase();
  return Object.keys(process.env).some((name) => name.toUpperCase() === variable);
}

function isSettingVariable(name: string, value: string): boolean {
  if (!name.toUpperCase().startsWith(VARIABLE_PREFIX)) return false;
  return !CLI_VARIABLES.includes(name) && !SERVICE_VARIABLE.test(`${name}=${value}`);
}

function variableName(path: string): string {
  return VARIABLE_PREFIX + path.replaceAll('.', '__');
}
