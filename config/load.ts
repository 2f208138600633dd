import { fileURLToPath } from 'node:url';
import nconf from 'nconf';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { findConflicts } from './conflicts.ts';
import { addFile } from './file.ts';
import { type Config, PATHS, valueAt } from './schema.ts';
import { addEnvironment, addFlags, addProgramSettings } from './sources.ts';

/** The sources to read in addition to the defaults, from the highest precedence to the lowest. */
export type ConfigSource = {
  /** Settings from the command line, by path: `{ 'raft.heartbeat': '40' }`. */
  readonly flags?: Readonly<Record<string, string>>;
  /** Settings from a program that embeds nodes. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /** Whether to read the `RAFTMQ_*` variables of `process.env`. */
  readonly useEnvironment?: boolean;
  readonly file?: string | null;
};

/** default.json is not compiled, so it is two levels above dist/config. */
const DEFAULTS_FILE = fileURLToPath(new URL('../../config/default.json', import.meta.url));

/** The built-in nodes are for trying raftmq on one host, where people start as many as they like. */
const BUILT_IN_LIST_SETTINGS = { bootstrap: 'majority' };

/**
 * Reads, validates and layers the configuration. Every call uses its own nconf provider, so it shares no
 * state with other calls or with an application that uses nconf itself.
 * @throws {ConfigError} listing the errors of all sources.
 */
export function loadConfig(source: ConfigSource): Config {
  const { flags = {}, settings = {}, useEnvironment = false, file = null } = source;
  const provider = new nconf.Provider();
  // In nconf, a store takes precedence over the stores that are added after it.
  const errors = [
    ...addFlags(provider, flags),
    ...addProgramSettings(provider, settings),
    ...(useEnvironment ? addEnvironment(provider) : []),
    ...(file === null ? [] : addFile(provider, 'file', file)),
  ];
  if (provider.get('nodes') === undefined)
    provider.add('local', { type: 'literal', store: BUILT_IN_LIST_SETTINGS });
  errors.push(...addFile(provider, 'defaults', DEFAULTS_FILE));
  const config = provider.get() as Config;
  const messages = errors.map(({ message }) => message);
  const invalid = new Set(errors.map(({ path }) => path));
  const missing = PATHS.find((path) => valueAt(config, path) === undefined);
  if (missing === undefined) {
    for (const { paths, message } of findConflicts(config)) {
      // An invalid setting has fallen back to a lower layer, so a conflict with it would mislead.
      if (!paths.some((path) => invalid.has(path))) messages.push(message);
    }
  } else if (!invalid.has(missing)) {
    messages.push(`${missing} has no value; restore its default in ${DEFAULTS_FILE}`);
  }
  if (messages.length > 0) throwConfigError(...messages);
  return config;
}
