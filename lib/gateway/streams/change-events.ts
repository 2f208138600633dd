import type { Change } from '../../client/client.ts';
import { setImmediate } from '../../util/real-timers.ts';
import { formatResult } from '../json.ts';
import { type Block, encodeBlocks } from './backlog.ts';

/** The watches with the same target get the same events. */
export type WatchTarget = {
  readonly clusterId: number;
  readonly prefix: string;
  readonly isTyped: boolean;
};

/** The changes of one event. A batch is never empty, and never splits a transaction. */
export type Batch = readonly Change[];

/** A revision means something only in its own cluster, so an event ID names both. */
export function formatId({ clusterId }: WatchTarget, rev: number): string {
  return `id: ${clusterId}:${rev}\n`;
}

export function lastRevOf(batch: Batch | undefined): number {
  return batch?.at(-1)?.rev ?? 0;
}

/** Formats changes once, also if they match several watched prefixes. */
export class ChangeEncoder {
  /** The results of the current turn of the event loop. */
  readonly #recent = new Map<string, readonly Block[]>();

  /** @param batches All changes of the target's prefix between two revisions. */
  encode(target: WatchTarget, batches: readonly Batch[]): readonly Block[] {
    const { clusterId, isTyped } = target;
    // If two prefixes match the first change, one covers the other, so equal counts mean equal changes.
    const count = batches.reduce((sum, { length }) => sum + length, 0);
    const key = [clusterId, isTyped, batches[0]?.[0]?.rev, lastRevOf(batches.at(-1)), count].join();
    const format = (batch: Batch): string =>
      `${formatId(target, lastRevOf(batch))}data: ${formatResult(batch, isTyped)}\n\n`;
    if (this.#recent.size === 0) setImmediate(() => this.#recent.clear());
    return this.#recent.getOrInsertComputed(key, () => encodeBlocks(batches.map(format).join('')));
  }
}
