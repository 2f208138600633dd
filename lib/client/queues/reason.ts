import { inspect } from 'node:util';
import { REASON_BYTES_MAX } from '../../protocol/client/queue-operations.ts';

/** Returns the text of whatever a handler has thrown, in at most `maxBytes` bytes. */
export function describeReason(reason: unknown, maxBytes: number = REASON_BYTES_MAX): string {
  let text: string;
  try {
    // The `AggregateError` of a failed connection has no message of its own.
    const isWrapper = reason instanceof AggregateError && reason.message === '';
    text = isWrapper ? reason.errors.map(messageOf).join('; ') : messageOf(reason);
  } catch {
    text = 'the handler threw a value that cannot be described';
  }
  const bytes = Buffer.alloc(maxBytes);
  // `write` never stores a part of a character.
  return bytes.toString('utf8', 0, bytes.write(text.slice(0, maxBytes)));
}

function messageOf(reason: unknown): string {
  const message = (reason as Error | null | undefined)?.message || reason;
  if (typeof message === 'string') return message;
  return reason instanceof Error ? String(reason) : inspect(reason, { breakLength: Infinity });
}
