/** Turns the settings of a command line into a configuration, and back into arguments. */
import { isPipe, readConfigFile } from '../../config/file.ts';
import { loadConfig } from '../../config/load.ts';
import { type Config, PATHS, valueAt } from '../../config/schema.ts';
import { hasVariable } from '../../config/sources.ts';
import { shellQuote } from '../auth/key-file.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { plural } from '../util/plural.ts';
import type { ConfigArgs } from './syntax/types.ts';

/**
 * Converts a config file that is a pipe (`--config <(…)`) into explicit settings. A pipe can be
 * read only once, so child processes cannot read it themselves.
 */
export function inlinePipedConfig(args: ConfigArgs, config: Config): ConfigArgs {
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
  return { configFile: null, settings };
}

/** Converts the settings and the config file back to arguments, for a child process. */
export function toArgv(
  { settings, configFile }: ConfigArgs,
  overrides: Readonly<Record<string, string>> = {},
): readonly string[] {
  return [
    ...(configFile === null ? [] : [`--config=${configFile}`]),
    ...Object.entries({ ...settings, ...overrides }).map(([path, value]) => `--${path}=${value}`),
  ];
}

/** Returns a command line that the user can paste. npm does not put `raftmq` on the user's PATH. */
export function formatInvocation(name: string, argv: readonly string[] = []): string {
  const { npm_package_name: project, npm_command: npm } = process.env;
  const program = npm ? (project === 'raftmq' ? 'npm run -s raftmq --' : 'npx raftmq') : 'raftmq';
  const quoted = argv.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : shellQuote(word)));
  return [program, name, ...quoted].join(' ');
}

/** Returns only the arguments that a client needs: the node list and the credentials. */
export function toClientArgv({ settings, configFile }: ConfigArgs): readonly string[] {
  const clientSettings = Object.entries(settings).filter(([path]) =>
    /^(?:nodes$|access\.)/.test(path),
  );
  return toArgv({ settings: Object.fromEntries(clientSettings), configFile });
}

/** Returns true if an option, a variable or the config file gives a top-level setting. */
export function isConfigured(
  { settings, configFile }: ConfigArgs,
  path: 'nodes' | 'cluster',
): boolean {
  return (
    path in settings ||
    hasVariable(path) ||
    (configFile !== null && path in readConfigFile(configFile))
  );
}

/** Loads the configuration. `--nodes` is either a JSON node list or a count of configured nodes. */
export function resolveConfig(args: ConfigArgs): Config {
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
