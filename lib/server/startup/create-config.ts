import { loadConfig } from '../../../config/load.ts';
import type { Config } from '../../../config/schema.ts';

/**
 * Creates the configuration for nodes that run inside an application. Settings can be given by
 * dotted path or as nested sections, and all others take their defaults. Command-line flags and
 * environment variables are ignored.
 *
 *     const config = createConfig({ cluster: 'mine', data: 'data', nodes, 'raft.heartbeat': 100 });
 *     const node = await runNode(config, 1, SILENT);
 *
 * @throws {ConfigError} with a list of all invalid settings.
 */
export function createConfig(settings: Readonly<Record<string, unknown>>): Config {
  return loadConfig({ settings });
}
