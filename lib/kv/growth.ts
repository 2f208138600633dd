import { parseCommand } from '../protocol/client/command.ts';
import {
  findOperation,
  OPERATIONS,
  type OperationSpec,
  type TxnStep,
} from '../protocol/client/operations.ts';
import type { Request } from '../protocol/client/request.ts';
import { asBuffer } from '../protocol/msgpack/walk.ts';
import { findKeyStep, KEY_STEPS } from './key-steps.ts';
import { findQueueStep } from './queues/dry-run.ts';
import type { SessionTable } from './tables/sessions.ts';

/** Returns whether a write may need more disk space. */
export function mayGrow(request: Request): boolean {
  if (request.op !== 'txn') return isGrowing(request);
  return listBranches(request).some((steps) => steps.some(isGrowing));
}

function isGrowing({ op }: { readonly op: string }): boolean {
  return findOperation(op, true)?.mayGrow ?? false;
}

/** Returns the alternative sequences of steps that a request may run. */
function listBranches(request: Request): readonly (readonly TxnStep[])[] {
  const command = parseCommand(request);
  if ('ok' in command) return [];
  if (command.op === 'txn') return [command.then ?? [], command.else ?? []];
  const { isStep }: OperationSpec = OPERATIONS[command.op];
  return isStep ? [[command as TxnStep]] : [];
}

/**
 * Returns the most that a write would add to the total size of the keys, values and jobs. It
 * ignores conditions, and what a range delete or an acknowledgement would remove.
 *
 * @param sizeOf Returns the current size of a key and its value, or 0 if the key does not exist.
 */
export function estimateGrowth(request: Request, sizeOf: (key: Uint8Array) => number): number {
  const growthOf = (steps: readonly TxnStep[]): number => {
    const growthByKey = new Map<string, number>();
    let jobBytes = 0;
    for (const step of steps) {
      jobBytes += findQueueStep(step)?.growth(step) ?? 0;
      const change = findKeyStep(step)?.growth(step);
      if (!change) continue;
      const { key, valueBytes, isConditional } = change;
      const growth = (valueBytes === null ? 0 : key.bytes.length + valueBytes) - sizeOf(key.bytes);
      const unchanged = isConditional ? (growthByKey.get(key.text) ?? 0) : growth;
      growthByKey.set(key.text, Math.max(growth, unchanged));
    }
    return [...growthByKey.values()].reduce((sum, growth) => sum + growth, jobBytes);
  };
  return Math.max(0, ...listBranches(request).map(growthOf));
}

const REWRITING_NAMES: readonly Buffer[] = Object.entries(KEY_STEPS)
  .filter(([, { rewritesValue }]) => rewritesValue)
  .map(([op]) => Buffer.from(op));

/**
 * Returns the size of the stored values that a write would store again, which its own size does not
 * show.
 *
 * @param sizeOf Returns the size of a key's value, or 0 if the key does not exist.
 */
export function estimateRewrite(request: Request, sizeOf: (key: Uint8Array) => number): number {
  // Searching the bytes first spares most transactions a second parse.
  const mayRewrite =
    request.op === 'txn'
      ? REWRITING_NAMES.some((name) => asBuffer(request.frame).includes(name))
      : findKeyStep(request)?.rewritesValue;
  if (!mayRewrite) return 0;
  const rewrittenBy = (step: TxnStep): number =>
    findKeyStep(step)?.rewritesValue && 'key' in step ? sizeOf(step.key.bytes) : 0;
  const bytesOf = (steps: readonly TxnStep[]): number =>
    steps.reduce((sum, step) => sum + rewrittenBy(step), 0);
  return Math.max(0, ...listBranches(request).map(bytesOf));
}

/** Returns whether applying a write in a session would only repeat or refuse an earlier reply. */
export function isDuplicate(sessions: SessionTable, { session: id, seq }: Request): boolean {
  const session = id === null ? null : sessions.find(id);
  if (session === null || seq === null) return false;
  return seq <= session.replies.floor || session.replies.find(seq) !== null;
}
