import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { readStateRow } from '../../kv/database/meta.ts';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { corruptionError } from '../../kv/lmdb/errors.ts';
import { readPageCacheId } from '../../kv/lmdb/page-cache.ts';
import { verifyFile } from '../../kv/lmdb/verify-file.ts';
import { checkAheadOfLog, findRebuildReason, isUnreadable, peekApplied } from '../../kv/open.ts';
import { NEW_QUEUE } from '../../kv/queues/queue.ts';
import { decodeFields } from '../../kv/queues/tables/catalog.ts';
import { ROW_KINDS } from '../../kv/queues/tables/rows.ts';
import { CHECKSUMS_FILE } from '../../machine/replay-check.ts';
import type { Index } from '../../raft/types.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { storageError } from '../../storage/fs/node-disk.ts';
import { StorageError } from '../../util/errors.ts';
import { plural } from '../../util/plural.ts';
import { type CheckResult, fatal, isSystemError, note, ok, warning } from './finding.ts';

/**
 * Checks whether a starting node would trust the database, and whether it is intact and consistent
 * with the log.
 *
 * @returns the applied index, 0 if the node would rebuild the database, or null if it could not be
 * checked.
 */
export async function* checkDatabase(
  root: string,
  logLast: Index | null,
): AsyncGenerator<CheckResult, Index | null> {
  const directory = join(root, 'db');
  if (!isDirectory(directory)) {
    const message = `${directory}: there is no database; the node will build it from the newest snapshot and the log`;
    if (existsSync(directory)) yield fatal(storageError('create', directory, NOT_A_DIRECTORY));
    else yield note(message);
    return 0;
  }
  if (existsSync(join(directory, CHECKSUMS_FILE))) {
    yield ok(
      `${directory}: an embedded machine keeps its state in memory, so there is no database`,
    );
    return 0;
  }
  const rebuildReason = await findRebuildReason(directory, readPageCacheId(directory));
  if (rebuildReason !== null) {
    yield (await checkLostTail(directory, logLast)) ??
      note(describeRebuild(directory, rebuildReason));
    return 0;
  }
  try {
    const { applied, queues, jobs } = await verifyDatabase(directory);
    const contents =
      queues === 0 ? '' : `, with ${plural(jobs, 'job')} in ${plural(queues, 'queue')}`;
    const error = logLast === null ? null : checkAheadOfLog(directory, applied, logLast);
    if (error !== null) yield fatal(error);
    else yield ok(`${directory}/${FILE_NAME}: applied up to entry ${applied}${contents}`);
    return applied;
  } catch (thrown) {
    if (lockHolder(root) !== null) {
      yield note(`${directory}: not checked, because the node started during the check`);
      return null;
    }
    if (isUnreadable(thrown)) {
      // No crash explains damage to a trusted file, so the operator has to look for the cause.
      const message = `${describeRebuild(directory, thrown.message)}; check the disk for errors`;
      yield (await checkLostTail(directory, logLast)) ?? warning(message);
      return 0;
    }
    if (thrown instanceof StorageError || isSystemError(thrown)) {
      // The check can fail for reasons that do not affect a starting node, such as the permissions
      // of the user who runs it.
      yield warning(`${directory}: not checked: ${thrown.message}`);
      return null;
    }
    throw thrown;
  }
}

/** A node does not discard a database that has entries which its log has lost. */
async function checkLostTail(
  directory: string,
  logLast: Index | null,
): Promise<CheckResult | null> {
  const applied = await peekApplied(directory);
  const error = applied && logLast !== null && checkAheadOfLog(directory, applied.index, logLast);
  return error ? fatal(error) : null;
}

function describeRebuild(directory: string, cause: string): string {
  return `${directory}: the node will rebuild the database from the newest snapshot and the log: ${cause}`;
}

const NOT_A_DIRECTORY = { code: 'ENOTDIR', message: 'ENOTDIR: not a directory' };

/** Verifies the file of a database that is not in use, and counts its queues and their jobs. */
async function verifyDatabase(
  directory: string,
): Promise<Record<'applied' | 'queues' | 'jobs', number>> {
  const path = join(directory, FILE_NAME);
  const meta = new Map<string, Buffer>();
  let hasKeys = false;
  let [queues, jobs] = [0, 0];
  const damaged = (reason: string): Error => corruptionError(path, reason);
  await verifyFile({ path, damaged }, (table, key, value) => {
    if (table === 'meta') meta.set(key.view.toString('hex'), Buffer.from(value.view));
    hasKeys ||= table === 'keys';
    if (table !== 'queues' || key.bytes[key.start] !== ROW_KINDS.queue) return;
    const { ready, isolated, delayed, dead, running } = decodeFields(NEW_QUEUE, value.view);
    queues += 1;
    jobs += ready + isolated + delayed + dead + running;
  });
  const get = (key: Uint8Array): Buffer | null =>
    meta.get(Buffer.from(key).toString('hex')) ?? null;
  return { applied: readStateRow({ get }, () => hasKeys).applied.index, queues, jobs };
}
