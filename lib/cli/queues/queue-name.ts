import type { Client } from '../../client/client.ts';
import { isQueueName, QUEUE_NAME_BYTES_MAX } from '../../protocol/client/queue-operations.ts';
import { throwConfigError } from '../../util/config-errors.ts';

/** @throws {ConfigError} if the name is missing or invalid. */
export function parseQueueName(name: string | undefined, usage: string): string {
  return parseName('queue', name, usage);
}

/** @throws {ConfigError} if the name is missing or invalid. Channels have the limits of queues. */
export function parseChannelName(name: string | undefined, usage: string): string {
  return parseName('channel', name, usage);
}

function parseName(kind: string, name: string | undefined, usage: string): string {
  if (!name) return throwConfigError(`the ${kind} name is missing; usage: raftmq ${usage}`);
  if (isQueueName(name)) return name;
  return throwConfigError(
    `invalid ${kind} name ${JSON.stringify(name)}; use at most ${QUEUE_NAME_BYTES_MAX} bytes, without control characters`,
  );
}

/** @throws {ConfigError} if there is an argument after the last one that the command takes. */
export function rejectExtraArgument(extra: string | undefined, usage: string): void {
  if (extra === undefined) return;
  throwConfigError(
    `unexpected argument ${JSON.stringify(extra)} (quote arguments that contain whitespace); usage: raftmq ${usage}`,
  );
}

/** The library reports an unknown queue as an empty one, which would hide a misspelled name. */
export async function queueExists(client: Client, queue: string): Promise<boolean> {
  return (await client.request('queue.info', { queue }, { builtIn: true }))['found'] === true;
}
