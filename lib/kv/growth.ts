import { type Command, parseCommand } from '../protocol/client/command.ts';
import { findOperation, type TxnStep } from '../protocol/client/operations.ts';
import type { Request } from '../protocol/client/request.ts';
import { asBuffer } from '../protocol/msgpack/walk.ts';
import { countBytes } from './queues/publish.ts';
import type { SessionTable } from './tables/sessions.ts';

/** The largest encoding of a value that a write computes itself, such as a counter. */
const COMPUTED_VALUE_BYTES = 9;

/** Returns whether a write may need more disk space. */
export function mayGrow(request: Request): boolean {
  if (request.op !== 'txn') return isGrowing(request);
  return listBranches(request).some((steps) => steps.some(isGrowing));
}

function isGrowing({ op }: { readonly op: string }): boolean {
  return findOperation(op, true)?.mayGrow ?? false;
}

/** Returns the alternative sequences of steps that a request may run. */
function listBranches(request: Request): readonly (readonly (Command | TxnStep)[])[] {
  const command = parseCommand(request);
  if ('ok' in command) return [];
  return command.op === 'txn' ? [command.then ?? [], command.else ?? []] : [[command]];
}

/**
 * Returns the most that a write would add to the total size of the keys, values and jobs. It
 * ignores conditions, and what a range delete or an acknowledgement would remove.
 *
 * @param sizeOf Returns the current size of a key and its value, or 0 if the key does not exist.
 */
export function estimateGrowth(request: Request, sizeOf: (key: Uint8Array) => number): number {
  const growthOf = (steps: readonly (Command | TxnStep)[]): number => {
    const growthByKey = new Map<string, number>();
    let jobBytes = 0;
    for (const step of steps) {
      if (step.op === 'queue.publish')
        jobBytes += countBytes(step) + (step.once?.bytes.length ?? 0);
      if (!('key' in step) || step.op === 'get' || step.op === 'expire') continue;
      const { text, bytes } = step.key;
      const valueBytes = 'value' in step ? step.value.bytes.length : COMPUTED_VALUE_BYTES;
      const growth = (isGrowing(step) ? bytes.length + valueBytes : 0) - sizeOf(bytes);
      // A `cas` may leave the key as it is.
      const unchanged = step.op === 'cas' ? (growthByKey.get(text) ?? 0) : growth;
      growthByKey.set(text, Math.max(growth, unchanged));
    }
    return [...growthByKey.values()].reduce((sum, growth) => sum + growth, jobBytes);
  };
  return Math.max(0, ...listBranches(request).map(growthOf));
}

const EXPIRE_NAME = Buffer.from('expire');

/**
 * Returns the size of the stored values that a write would store again, which its own size does not
 * show.
 *
 * @param sizeOf Returns the size of a key's value, or 0 if the key does not exist.
 */
export function estimateRewrite(request: Request, sizeOf: (key: Uint8Array) => number): number {
  const { op, frame } = request;
  // Searching the bytes first spares most transactions a second parse.
  if (op !== 'expire' && (op !== 'txn' || !asBuffer(frame).includes(EXPIRE_NAME))) return 0;
  const bytesOf = (steps: readonly (Command | TxnStep)[]): number =>
    steps.reduce((sum, step) => sum + (step.op === 'expire' ? sizeOf(step.key.bytes) : 0), 0);
  return Math.max(0, ...listBranches(request).map(bytesOf));
}

/** Returns whether applying a write in a session would only repeat or refuse an earlier reply. */
export function isDuplicate(sessions: SessionTable, { session: id, seq }: Request): boolean {
  const session = id === null ? null : sessions.find(id);
  if (session === null || seq === null) return false;
  return seq <= session.replies.floor || session.replies.find(seq) !== null;
}
