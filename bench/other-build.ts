import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { spawnNode } from '../lib/cli/processes.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';

/** Returns a function that starts the nodes of the checkout that `--other` names. */
export function spawnFrom(checkout: string): typeof spawnNode {
  const main = resolve(checkout, 'dist/lib/cli/main.js');
  if (!existsSync(main)) {
    throwConfigError(`--other ${checkout}: ${main} not found; build that checkout first`);
  }
  return (id, argv, onLine) => spawnNode(id, argv, onLine, main);
}
