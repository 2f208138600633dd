import { formatBytes } from '../../util/bytes.ts';
import { publishLimit, warningLevel } from './budget.ts';
import type { SpaceStatus } from './gauges.ts';

const DISK_REMEDY = 'delete keys or jobs, free up space on the disk, or enlarge it';

/**
 * Returns a warning for each limit that a node is near or has reached. `raftmq health`, `raftmq doctor`
 * and the dashboard show these, and the log and the alerts warn from the same level.
 *
 * @param isFull Whether the node itself has found its disk full.
 */
export function listSpaceWarnings(
  { free, required, data, dataLimit, stored, quota }: Omit<SpaceStatus, 'limit' | 'node'>,
  isFull: boolean,
): readonly string[] {
  const warnings: string[] = [];
  if (isFull && free !== undefined && free <= required) {
    // Another program has taken the space, so the limit of the data says little.
    const sizes = `${formatBytes(free)} free, and the log and snapshots need ${formatBytes(required)}`;
    warnings.push(`the disk has ${sizes}; free up space on it, or enlarge it`);
  } else if (data !== undefined && dataLimit !== undefined && required > 0) {
    const use = describeUse(data, dataLimit, "about a fifth of the node's disk space");
    if (use !== null) warnings.push(`${use}; ${DISK_REMEDY}`);
  }
  const use = stored !== undefined && quota ? describeUse(stored, quota, 'db.quotaBytes') : null;
  if (use !== null) warnings.push(`${use}; delete keys or jobs, or raise the quota`);
  return warnings;
}

/** Returns null if the data is well within its limit. */
function describeUse(bytes: number, limit: number, source: string): string | null {
  if (bytes < warningLevel(limit)) return null;
  const sizes = `the data takes ${formatBytes(bytes)} of its limit of ${formatBytes(limit)} (${source})`;
  if (bytes >= limit) return `${sizes}, which leaves no room for more`;
  if (bytes >= publishLimit(limit)) return `${sizes}, which leaves no room for publishes`;
  return `${sizes}, and publishes end at ${formatBytes(publishLimit(limit))}`;
}
