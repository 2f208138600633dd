import { type ParseArgsConfig, parseArgs } from 'node:util';
import { refuseKeptOptions } from '../../lib/cli/npm/kept-options.ts';

/**
 * Works like `parseArgs` of Node.js, but exits if npm has kept an option. A check would otherwise
 * pass with its default seed or duration.
 */
export function parseScriptArgs<const Config extends ParseArgsConfig>(
  config: Config,
): ReturnType<typeof parseArgs<Config>> {
  try {
    refuseKeptOptions(Object.keys(config.options ?? {}));
  } catch (error) {
    console.error((error as Error).message);
    process.exit(2);
  }
  return parseArgs(config);
}
