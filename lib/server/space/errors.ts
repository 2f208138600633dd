/** The replies with which the leader rejects a write for lack of space. */

import { fitsCopyAfterShrinking } from '../../kv/lmdb/in-place.ts';
import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import type { SpaceReport } from '../../protocol/peer/node-report.ts';
import type { NodeId } from '../../raft/types.ts';
import type { SpaceAccounting, StorageUsage } from '../../storage/space/managed-storage.ts';
import { formatBytes } from '../../util/bytes.ts';
import { computeShares, recommendSpace } from '../disk/budget.ts';
import type { Demand } from './quorum.ts';

type Contents = SpaceAccounting | null | undefined;

export const MEASURING = errorReply(
  'BUSY',
  'the leader is new or has little space left, so it must first store the writes in progress; retry with backoff',
);

export const RECLAIMING = errorReply(
  'BUSY',
  'writes are arriving faster than the nodes can store them and reclaim disk space; retry with ' +
    'backoff, or enlarge the disks if this is frequent',
);

export const TRIMMING = errorReply(
  'BUSY',
  'the cluster is removing completed jobs to make space for this write; retry with backoff',
);

export const HANDING_OVER = errorReply(
  'BUSY',
  "the leader's disk is full, so it is transferring leadership; retry with backoff",
);

export const DRY_RUN_DEFERRED = errorReply(
  'BUSY',
  'the leader cannot measure the space that this write needs at the moment; retry with backoff',
);

export function dataLimitReached(
  node: NodeId,
  { dataLimit }: SpaceReport,
  { data, isPublish }: Demand,
  contents: Contents,
): ErrorReply {
  const limit = describeLimit(`its limit of ${formatBytes(dataLimit)}`, isPublish);
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} is too full for this write: the data takes ` +
      `${formatBytes(data ?? 0)}, and may not exceed ${limit}; ` +
      advise(contents, 'free up space on that disk or enlarge it'),
  );
}

/** @param file the size of the node's database file, if it is known. */
export function diskFull(
  node: NodeId,
  { free, required, largestWrite, canCopy, dataLimit }: SpaceReport,
  bytes: number,
  contents: Contents,
  file?: Pick<StorageUsage, 'fileBytes' | 'usedBytes'> | null,
): ErrorReply {
  const disk = `the disk of node ${node} has ${formatBytes(free)} free`;
  const lastResort = 'free up space on that disk';
  if (largestWrite > 0) {
    const size = `which is too little for a write of ${formatBytes(bytes)}`;
    return errorReply('NO_SPACE', `${disk}, ${size}; write less at a time, or ${lastResort}`);
  }
  // With less space than the sizing rule gives an empty node, deleting everything may not be enough.
  const fitsWhenEmpty = dataLimit >= computeShares(recommendSpace(0)).dataLimit;
  let advice = fitsWhenEmpty ? advise(contents, lastResort) : lastResort;
  if (!canCopy) {
    const canShrink =
      file && fitsCopyAfterShrinking(file.usedBytes, file.fileBytes, { freeBytes: free });
    advice = canShrink
      ? `${lastResort}, or restart the node, which then compacts its database file (except on btrfs and ZFS)`
      : `${lastResort}. Deleting data helps only once a copy of the remaining data fits`;
  }
  const perNode = free > required ? ' for each node on it, besides new writes' : '';
  const need = `but the log and snapshots need ${formatBytes(required)}${perNode}`;
  return errorReply('NO_SPACE', `${disk}, ${need}; ${advice}`);
}

/** @param failure the result of `describeFailure`. */
export function cannotAllocate(node: NodeId, failure: string): ErrorReply {
  return errorReply('NO_SPACE', `node ${node} cannot write: ${failure}`);
}

export function diskExhausted(node: NodeId, failure?: string): ErrorReply {
  if (failure) return cannotAllocate(node, failure);
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} is full and its reserve is used up, so it cannot log any write, ` +
      'including deletes; free up space on that disk',
  );
}

type QuotaSizes = Readonly<Record<'growth' | 'stored' | 'quota', number>> &
  Pick<Demand, 'isPublish'>;

export function quotaExceeded(
  { growth, stored, quota, isPublish }: QuotaSizes,
  contents: Contents,
): ErrorReply {
  const { queueBytes = 0, replyBytes = 0 } = contents ?? {};
  const parts = Object.entries({
    'keys and values': stored - queueBytes - replyBytes,
    queues: queueBytes,
    'cached replies': replyBytes,
  }).flatMap(([name, bytes]) => (bytes > 0 ? [`${formatBytes(bytes)} in ${name}`] : []));
  const details = parts.length > 0 ? ` (${parts.join(', ')})` : '';
  const limit = describeLimit(`the quota of ${formatBytes(quota)}`, isPublish);
  return errorReply(
    'NO_SPACE',
    `the write would add ${formatBytes(growth)} to the stored ${formatBytes(stored)}${details}, ` +
      `which exceeds ${limit}; ${advise(contents, 'raise db.quotaBytes')}`,
  );
}

function describeLimit(limit: string, isPublish: boolean): string {
  return isPublish ? `90% of ${limit}, where publishes end so that workers can drain` : limit;
}

/** Lists the ways to free what the database holds. A custom state machine has no `contents`. */
function advise(contents: Contents, lastResort: string): string {
  if (!contents) return `delete data, or ${lastResort}`;
  const remedies = [
    contents.hasKeys && 'delete keys',
    contents.queueBytes > 0 && 'drain, purge or delete queues',
    contents.replyBytes > 0 && 'close idle clients',
    lastResort,
  ];
  return remedies.filter(Boolean).join(', or ');
}
