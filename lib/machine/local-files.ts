import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Index, NodeId } from '../raft/types.ts';
import { describeException } from '../util/describe-exception.ts';
import { IdentityError } from '../util/errors.ts';
import type { Logger } from '../util/logger.ts';
import { CrashMarker } from './crash-marker.ts';
import { CHECKSUMS_FILE, ReplayCheck } from './replay-check.ts';

/** What a node keeps on its own disk about the entries that its handlers have run. */
export type LocalFiles = {
  readonly directory: string;
  /** Whether the checksums were missing, because the node is new or an operator accepts its results. */
  readonly isNew: boolean;
  readonly replayCheck: ReplayCheck;
  readonly crashMarker: CrashMarker;
  readonly differingPeers: ReturnType<typeof openDifferingPeers>;
};

/** Opens the files, and reports a handler that did not return. The node also runs without them. */
export async function openLocalFiles(
  directory: string,
  logLast: Index,
  logger: Logger,
): Promise<LocalFiles> {
  const onError = (error: unknown): void =>
    logger.warn('replay.unchecked', { path: directory, reason: describeException(error).reason });
  const isNew = !existsSync(join(directory, CHECKSUMS_FILE));
  await mkdir(directory, { recursive: true, mode: 0o700 }).catch(onError);
  const replayCheck = await ReplayCheck.open({ directory, logLast, onError });
  const crashMarker = new CrashMarker(directory);
  if (crashMarker.interrupted) logger.warn('handler.interrupted', crashMarker.interrupted);
  const differingPeers = openDifferingPeers(directory, onError);
  return { directory, isNew, replayCheck, crashMarker, differingPeers };
}

/** @param difference what the replay has changed, such as `the state after entry 7`. */
export function replayError(
  { directory }: LocalFiles,
  machine: string,
  difference: string,
): IdentityError {
  return new IdentityError(
    `replaying the log of the machine ${machine} changes ${difference}, so either the code has ` +
      `changed or a handler is not deterministic. To accept the new results, as in development, delete ${directory} ` +
      'and start the node again. To keep the results that callers have seen, start the previous code instead, ' +
      'and make the change under a new `version`',
  );
}

export const DIFFERING_PEERS_FILE = 'differing';

/**
 * Remembers across a restart which peers have another state than this node. A difference that is
 * older than the restart says nothing about the new code. The file is not synced, and may be lost.
 */
function openDifferingPeers(directory: string, onError: (error: unknown) => void) {
  const path = join(directory, DIFFERING_PEERS_FILE);
  let beforeStart: readonly NodeId[] = [];
  try {
    beforeStart = readFileSync(path, 'latin1').match(/\d+/g)?.map(Number) ?? [];
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') onError(error);
  }
  const current = new Set(beforeStart);
  const record = (peer: NodeId, differs: boolean): void => {
    if (current.has(peer) === differs) return;
    if (differs) current.add(peer);
    else current.delete(peer);
    try {
      writeFileSync(path, [...current].join(' '), { mode: 0o600 });
    } catch (error) {
      onError(error);
    }
  };
  return { beforeStart, record };
}
