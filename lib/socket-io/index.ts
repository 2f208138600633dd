/** The entry point `raftmq/socket.io`, which connects the replicas of a Socket.IO server. */
import { createHash } from 'node:crypto';
import type { Adapter } from 'socket.io-adapter';
import type { Client } from '../client/client.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { describeValue } from '../util/describe-value.ts';
import { ChannelAdapter, type Namespace } from './adapter.ts';
import { Roster } from './roster.ts';

/** The options of `createAdapter`. */
export type AdapterOptions = {
  /**
   * The prefix of the adapter's channels. Applications that share a cluster need different names.
   * @default 'socket.io'
   */
  readonly name?: string | undefined;
  /**
   * Receives the errors that have no caller, such as a message that could not be sent or did not arrive.
   * @default console.error
   */
  readonly onError?: ((error: Error) => void) | undefined;
};

/**
 * Creates the value for Socket.IO's option `adapter`, which makes rooms, acknowledgements and
 * `fetchSockets` work across replicas. Await `io.close()` before you close the client or stop its node.
 * @throws {ConfigError} If the client or an option is invalid.
 */
export function createAdapter(client: Client, options: AdapterOptions = {}): typeof Adapter {
  const problem = findProblem(client, Object(options));
  if (problem !== null) throwConfigError(`createAdapter: ${problem}`);
  const { name = 'socket.io', onError = console.error }: AdapterOptions = Object(options);
  const report = (error: unknown): void => {
    try {
      onError(error as Error);
    } catch (thrown) {
      // The exception belongs to the application, and must not end the adapter's loops.
      queueMicrotask(() => {
        throw thrown;
      });
    }
  };
  let roster: Roster | null = null;
  return class RaftmqAdapter extends ChannelAdapter {
    constructor(namespace: Namespace) {
      // A browser can choose the name of a dynamic namespace, which may not be a valid channel name.
      const hash = createHash('sha256').update(namespace.name).digest('hex');
      const channel = client.channel(`${name}/${hash}`);
      if (roster === null || roster.isStopped)
        roster = new Roster(client.channel(`${name}/processes`), report);
      super(namespace, channel, roster, report);
    }
  };
}

function findProblem(client: Client, { name, onError, ...others }: AdapterOptions): string | null {
  if (typeof client?.channel !== 'function')
    return `client must be the result of connect(), or node.client, but it is ${describeValue(client)}`;
  if (name !== undefined && typeof name !== 'string')
    return `name must be a string, but it is ${describeValue(name)}`;
  if (onError !== undefined && typeof onError !== 'function')
    return `onError must be a function, but it is ${describeValue(onError)}`;
  const [unknown] = Object.keys(others);
  return unknown === undefined
    ? null
    : `unknown option ${unknown}; the options are name and onError`;
}
