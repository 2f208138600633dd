/** The replies with which the leader rejects a write for lack of space. */
import { type ErrorReply, errorReply } from '../../../protocol/client/request.ts';
import type { NodeId } from '../../../raft/types.ts';
import type { SpaceAccounting } from '../../../storage/space/managed-storage.ts';
import type { SpaceReport } from './reports.ts';

type Contents = SpaceAccounting | null | undefined;

export const MEASURING = errorReply(
  'BUSY',
  'little space is left, and the writes in progress must be stored first; retry with backoff',
);

export const HANDING_OVER = errorReply(
  'BUSY',
  "the leader's disk is full, so it is transferring leadership; retry with backoff",
);

export const DRY_RUN_DEFERRED = errorReply(
  'BUSY',
  'the leader cannot measure the space that this write needs at the moment; retry with backoff',
);

export function diskFull(node: NodeId, report: SpaceReport, contents: Contents): ErrorReply {
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} is nearly full: ${report.free} bytes are free, and ${report.required} ` +
      `are kept for the log and snapshots; ${advise(contents, 'free up space on that disk')}`,
  );
}

export function writeTooLarge(node: NodeId, { free }: SpaceReport, bytes: number): ErrorReply {
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} has ${free} bytes free, which is too little for a write of ${bytes} ` +
      'bytes; write less at a time, or free up space on that disk',
  );
}

export function diskExhausted(node: NodeId): ErrorReply {
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} is full and its reserve is used up, so it cannot log any write, ` +
      'including deletes; free up space on that disk',
  );
}

export function quotaExceeded(
  growth: number,
  stored: number,
  quota: number,
  contents: Contents,
): ErrorReply {
  const { queueBytes = 0, replyBytes = 0 } = contents ?? {};
  const parts = Object.entries({
    'keys and values': stored - queueBytes - replyBytes,
    queues: queueBytes,
    'cached replies': replyBytes,
  }).flatMap(([name, bytes]) => (bytes > 0 ? [`${bytes} in ${name}`] : []));
  const details = parts.length > 0 ? ` (${parts.join(', ')})` : '';
  return errorReply(
    'NO_SPACE',
    `the write would add ${growth} bytes to the ${stored} stored bytes${details}, which exceeds ` +
      `the quota of ${quota} bytes; ${advise(contents, 'raise db.quotaBytes')}`,
  );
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
