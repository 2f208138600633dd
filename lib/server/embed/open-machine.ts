import type { MachineAdapter } from '../../machine/adapter.ts';
import type { AnyMachine } from '../../machine/definition.ts';
import { openLocalFiles } from '../../machine/local-files.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { describeValue } from '../../util/describe-value.ts';
import { ConfigError } from '../../util/errors.ts';
import type { MemberOptions } from '../startup/join.ts';
import type { OpenStateMachine } from '../startup/open-state-machine.ts';

/** Returns the function with which a node opens the adapter. */
export function createOpener(
  machine: AnyMachine,
  adapter: MachineAdapter,
  options: MemberOptions,
): OpenStateMachine {
  return async (directory, logLast) => {
    // Only a new cluster uses the initial state.
    const problem =
      logLast === 0 && !options.join ? checkInitialState(machine, adapter, options) : null;
    if (problem !== null) throw new ConfigError([`machine ${machine.name}: ${problem}`]);
    adapter.checks.files = await openLocalFiles(directory, logLast, options.logger);
    return adapter;
  };
}

function checkInitialState(
  { commands }: AnyMachine,
  { state, initialArguments }: MachineAdapter,
  { config }: MemberOptions,
): string | null {
  if (state != null && typeof state !== 'object' && Object.keys(commands).length > 0) {
    return (
      `initial returned ${describeValue(state)}, but commands change the state in place, so it ` +
      'must be an object, such as { count: 0 }'
    );
  }
  const [bytes, bytesMax] = [pack(initialArguments).length, config.client.valueBytes];
  if (bytes <= bytesMax) return null;
  return (
    `the result of initial takes ${bytes} bytes, but it must fit in one log entry of ${bytesMax} ` +
    'bytes (client.valueBytes); start with less, and add the rest with commands'
  );
}
