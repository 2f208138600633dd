import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describeException } from '../../util/describe-exception.ts';
import { DivergenceError, isDivergence } from '../../util/errors.ts';
import { realDisk } from '../fs/node-disk.ts';

/** Marks a directory whose state a majority has outvoted. It is empty, so it fits on a full disk. */
export const DIVERGED_MARKER = 'diverged';

/** Rethrows the failure of a node. If its state is wrong, this marks the directory and adds the remedy. */
export async function markIfDiverged(root: string, failure: unknown): Promise<never> {
  if (!isDivergence(failure)) throw failure;
  const disk = realDisk(root);
  let advice = describeReplacement(root);
  try {
    await (await disk.create(DIVERGED_MARKER)).close();
    await disk.syncDirectory();
  } catch (error) {
    advice += `. Do not restart it with this directory: ${describeException(error).reason}`;
  }
  throw new DivergenceError(`${failure.message}. ${advice}`);
}

/** @throws {StorageError} CORRUPT if the directory is marked, so that no node or backup uses its state. */
export function checkNotDiverged(root: string): void {
  const marker = join(root, DIVERGED_MARKER);
  if (!existsSync(marker)) return;
  throw new DivergenceError(
    `the state in ${root} differs from that of a majority of its cluster. ${describeReplacement(root)}. ` +
      `To back up or recover this state all the same, delete ${marker}`,
  );
}

function describeReplacement(root: string): string {
  return (
    `To replace the node, run raftmq remove ${basename(root)}, move ${root} aside, and start the node ` +
    'with --join (or autoJoin). With a state machine of your own, first correct its code and run raftmq ' +
    'snapshot (docs/state-machines.md#states-that-differ)'
  );
}
