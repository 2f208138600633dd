import { inspect } from 'node:util';
import { REASON_BYTES_MAX } from '../../../protocol/client/queue-operations.ts';

const CAUSES_MAX = 4;
/** The size that the message and each cause can keep in a reason, however long the others are. */
const PART_BYTES_MIN = 160;
/** The frames from the worker's own methods on are the same for every job. */
const WORKER_FRAME = /#callHandler|#processJob/;

/**
 * Describes whatever a handler has thrown, in at most `maxBytes` bytes. The first line has the message and
 * the code. The causes follow, and then as many frames of the stack as fit.
 */
export function describeReason(reason: unknown, maxBytes: number = REASON_BYTES_MAX): string {
  try {
    const [chain, frames] = [listCauses(reason), listFrames(reason)];
    const parts = chain.map((error, i) => (i === 0 ? '' : '\ncaused by: ') + summarize(error));
    let text = '';
    for (const [i, part] of parts.entries()) {
      const reserved = (parts.length - 1 - i + Math.min(frames.length, 1)) * PART_BYTES_MIN;
      text = truncate(
        text + part,
        Math.max(maxBytes - reserved, Math.min(maxBytes, PART_BYTES_MIN)),
      );
    }
    for (const frame of frames) {
      if (Buffer.byteLength(text + frame) >= maxBytes) break;
      text += `\n  ${frame.trim()}`;
    }
    return text;
  } catch {
    return truncate('the handler threw a value that cannot be described', maxBytes);
  }
}

function listCauses(reason: unknown): readonly unknown[] {
  const chain = [reason];
  while (chain.length <= CAUSES_MAX) {
    const cause = (chain.at(-1) as Error | null | undefined)?.cause;
    if (cause == null || chain.includes(cause)) break;
    chain.push(cause);
  }
  return chain;
}

/** The code comes first, so that a long message cannot push it out. */
function summarize(reason: unknown): string {
  // The `AggregateError` of a failed connection has no message of its own.
  const isWrapper = reason instanceof AggregateError && reason.message === '';
  const text = isWrapper ? reason.errors.map(messageOf).join('; ') : messageOf(reason);
  const code = (reason as { readonly code?: unknown } | null | undefined)?.code;
  if (typeof code !== 'string' && typeof code !== 'number') return text;
  return text.slice(0, PART_BYTES_MIN).includes(`${code}`) ? text : `${code}: ${text}`;
}

function messageOf(reason: unknown): string {
  const message = (reason as Error | null | undefined)?.message || reason;
  if (typeof message === 'string') return message;
  return reason instanceof Error ? String(reason) : inspect(reason, { breakLength: Infinity });
}

function listFrames(reason: unknown): readonly string[] {
  const { stack, message } = (reason ?? {}) as Partial<Error>;
  if (typeof stack !== 'string') return [];
  // The message may quote the stack of another error.
  const lines = (message ? stack.replace(message, '') : stack).split('\n');
  const frames = lines.filter(
    (line) => line.startsWith('    at ') && !line.includes('node:internal'),
  );
  const end = frames.findIndex((frame) => WORKER_FRAME.test(frame));
  return end === -1 ? frames : frames.slice(0, end);
}

function truncate(text: string, maxBytes: number): string {
  const bytes = Buffer.alloc(maxBytes);
  // `write` never stores a part of a character.
  return bytes.toString('utf8', 0, bytes.write(text.slice(0, maxBytes)));
}

/** Removes the stack of an error that the library makes, because it says nothing about the job. */
export function withoutStack<E extends Error>(error: E): E {
  error.stack = `${error.name}: ${error.message}`;
  return error;
}
