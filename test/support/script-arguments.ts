import { type ParseArgsConfig, parseArgs } from 'node:util';
import { refuseKeptOptions } from '../../lib/cli/kept-options.ts';

/**
 * Works like `parseArgs` of Node.js, but exits with a message instead of throwing. It also exits if
 * npm has kept an option, because a check would otherwise pass with its default seed or duration.
 */
export function parseScriptArgs<const Config extends ParseArgsConfig>(
  config: Config,
): ReturnType<typeof parseArgs<Config>> {
  const names = Object.keys(config.options ?? {});
  try {
    refuseKeptOptions(names);
    return parseArgs(config);
  } catch (error) {
    const flags = names.map((name) => `--${name}`).join(', ');
    console.error(`${(error as Error).message}\nThe options are ${flags}.`);
    process.exit(2);
  }
}
