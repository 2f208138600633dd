import type { DeadLetter, QueueInfo, QueueSettings } from '../../client/client.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';
import { printable } from '../../util/characters.ts';
import { plural } from '../../util/plural.ts';
import { formatKey } from '../format/reply.ts';
import { formatTable } from '../terminal.ts';

const HEADER = ['QUEUE', 'READY', 'RUNNING', 'DELAYED', 'DEAD', 'BYTES', 'OLDEST'];
/** Longer values are truncated. */
const VALUE_LENGTH_MAX = 200;

export function formatCounts(queues: readonly QueueInfo[]): readonly string[] {
  const rows = queues.map(({ name, ready, running, delayed, dead, bytes, ageMs }) => [
    formatKey(name),
    ...[ready, running, delayed, dead, bytes].map(String),
    ready === 0 ? '-' : `${(ageMs / 1000).toFixed(1)} s`,
  ]);
  return formatTable([HEADER, ...rows]);
}

export function formatSettings({ maxAttempts, maxBytes, backoffMs }: QueueSettings): string {
  return `max-attempts ${maxAttempts}, max-bytes ${maxBytes}, backoff ${backoffMs} ms`;
}

export function formatDeadLetter({ id, attempts, reason, value }: DeadLetter): string {
  const text = toText(value);
  const shown = text.length > VALUE_LENGTH_MAX ? `${text.slice(0, VALUE_LENGTH_MAX)}…` : text;
  const cause = reason === '' ? '' : ` (${printable(reason)})`;
  return `dead letter ${id} after ${plural(attempts, 'attempt')}${cause}: ${shown}`;
}
