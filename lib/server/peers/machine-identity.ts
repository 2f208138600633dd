import { MACHINE_NAME_LENGTH_MAX } from '../../protocol/peer/handshake.ts';
import { quote } from '../../protocol/quote.ts';
import type { Index } from '../../raft/types.ts';
import { IDENTITY_FILE } from '../../storage/data-dir/identity.ts';
import type { RecoverableStateMachine, StateMachine } from '../../storage/state-machine.ts';
import { CleanupStack } from '../../util/cleanup-stack.ts';
import { ConfigError, StorageError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';

/**
 * A machine ID names a state machine in the handshake and in the data directory: `kv` for the
 * built-in database, `custom` for a machine without a name, and `custom:NAME` for any other. The
 * prefix keeps a custom machine that is named "kv" distinct from the database.
 */
const BUILT_IN = 'kv';
const UNNAMED = 'custom';
const NAME_PREFIX = 'custom:';

export function toMachineId(isBuiltIn: boolean, name: string | undefined): string {
  if (isBuiltIn) return BUILT_IN;
  return name === undefined ? UNNAMED : NAME_PREFIX + name;
}

/** Returns true if `next` may be the unnamed machine `previous` after it was given a name. */
export function isNewlyNamed(previous: string, next: string): boolean {
  return previous === UNNAMED && next.startsWith(NAME_PREFIX);
}

export function describeMachine(id: string): string {
  if (id === BUILT_IN) return 'the built-in key-value database';
  if (id === UNNAMED) return 'a custom state machine without a name';
  return `the state machine ${JSON.stringify(id.replace(NAME_PREFIX, ''))}`;
}

type MachineDirectory = {
  readonly path: string;
  readonly machine?: string | undefined;
  change(change: { machine: string }): Promise<void>;
};

type MachineSetup = {
  readonly directory: MachineDirectory;
  readonly customStateMachine: unknown;
  readonly logger: Logger;
};

type Open = (logLast: Index, logBase: Index) => Promise<RecoverableStateMachine>;

/**
 * Wraps the function that opens the state machine, so that a machine never applies the log or
 * restores the snapshots of another one. The first start records the machine in the directory.
 *
 * The returned function throws a `StorageError` (FOREIGN) if the directory holds the data of
 * another machine, and a `ConfigError` if the machine's name or version is invalid.
 */
export function withMachineCheck(setup: MachineSetup, open: Open): Open {
  const { directory, customStateMachine, logger } = setup;
  const isBuiltIn = customStateMachine === null;
  return async (logLast, logBase) => {
    // Opening a machine can replace files that it does not recognize, so check first if possible.
    // The name of a custom machine is known only once it is open.
    if (isBuiltIn) checkDirectory(directory, BUILT_IN, logLast);
    else if (directory.machine === BUILT_IN) checkDirectory(directory, null, logLast);
    const cleanup = new CleanupStack();
    const stateMachine = cleanup.add(await open(logLast, logBase));
    try {
      validateMachine(stateMachine);
      const machine = toMachineId(isBuiltIn, stateMachine.machineName);
      checkDirectory(directory, machine, logLast);
      // A full disk must not prevent the start. The next start records the machine instead.
      await directory.change({ machine }).catch((reason: Error) => {
        logger.error('log.note', { note: reason.message });
      });
      return stateMachine;
    } catch (reason) {
      return await cleanup.closeAndRethrow(reason);
    }
  };
}

/** @throws {StorageError} FOREIGN if `machine`, which the directory records, is a custom one. */
export function checkIsDatabase(path: string, machine: string | undefined): void {
  checkDirectory({ path, machine }, BUILT_IN, Infinity);
}

/** @param machine the ID of the machine to run, or null for a custom one that is not open yet. */
function checkDirectory(
  { path, machine: stored }: Omit<MachineDirectory, 'change'>,
  machine: string | null,
  logLast: Index,
): void {
  if (stored === undefined || stored === machine || logLast === 0) return;
  if (machine !== null && isNewlyNamed(stored, machine)) return;
  const running = machine === null ? 'a custom state machine' : describeMachine(machine);
  throw new StorageError(
    'FOREIGN',
    `state machine mismatch: ${path} holds the data of ${describeMachine(stored)}, but this ` +
      `node runs ${running}. Start the program that wrote the data, or use another data ` +
      `directory. If this is the same machine under another name, stop all nodes and remove ` +
      `the field "machine" from each ${IDENTITY_FILE}`,
  );
}

function validateMachine({
  machineName: name,
  machineVersion: version,
}: Pick<StateMachine, 'machineName' | 'machineVersion'>): void {
  const isValidName =
    typeof name === 'string' && name.length > 0 && name.length <= MACHINE_NAME_LENGTH_MAX;
  if (name !== undefined && !isValidName) {
    throw new ConfigError([
      `machineName must be a string of 1 to ${MACHINE_NAME_LENGTH_MAX} characters, not ${quote(name)}`,
    ]);
  }
  if (version !== undefined && !(Number.isSafeInteger(version) && version >= 0)) {
    throw new ConfigError([`machineVersion must be a non-negative integer, not ${quote(version)}`]);
  }
}
