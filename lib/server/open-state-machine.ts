import type { Config } from '../../config/schema.ts';
import { openDatabase } from '../kv/open.ts';
import type { StateMachine } from '../storage/state-machine.ts';
import { ConfigError } from '../util/errors.ts';
import type { Logger } from '../util/logger.ts';
import { computeDatabaseLimits } from './limits.ts';

/**
 * Opens the state machine of an embedding program.
 *
 * @param path a directory of its own. What it holds is an image of the log and may be thrown away.
 * @param logLast the last entry of the log: a machine that has applied more proves that the log
 *   lost some, and must refuse.
 */
export type OpenStateMachine = (
  path: string,
  logLast: number,
  logger: Logger,
) => Promise<StateMachine>;

/** The key-value database, as the configuration wants it. */
export function createDatabaseOpener(config: Config): OpenStateMachine {
  const limits = computeDatabaseLimits(config);
  return async (directory, lastLogIndex, logger) => {
    const { machine, notes } = await openDatabase({ directory, lastLogIndex, limits });
    for (const note of notes) logger.warn('database.note', { note });
    return machine;
  };
}

/**
 * The export `openMachine` of a module.
 *
 * @param url as `import.meta.resolve` gives it.
 * @throws {ConfigError} if the module has no such function.
 */
export async function importStateMachine(url: string): Promise<OpenStateMachine> {
  const { openMachine } = (await import(url)) as { readonly openMachine?: OpenStateMachine };
  if (typeof openMachine === 'function') return openMachine;
  throw new ConfigError([`the state machine ${url} must export a function openMachine`]);
}
