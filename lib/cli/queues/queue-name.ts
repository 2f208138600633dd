import type { Client } from '../../client/client.ts';
import { isQueueName, QUEUE_NAME_BYTES_MAX } from '../../protocol/client/queue-operations.ts';
import { throwConfigError } from '../../util/config-errors.ts';

/** @throws {ConfigError} if the name is invalid. Channels have the limits of queues. */
export function parseName(kind: 'queue' | 'channel', name = ''): string {
  if (isQueueName(name)) return name;
  return throwConfigError(
    `invalid ${kind} name ${JSON.stringify(name)}; use 1 to ${QUEUE_NAME_BYTES_MAX} bytes, without control characters`,
  );
}

/** The library reports an unknown queue as an empty one, which would hide a misspelled name. */
export async function queueExists(client: Client, queue: string): Promise<boolean> {
  return (await client.request('queue.info', { queue }, { builtIn: true }))['found'] === true;
}
