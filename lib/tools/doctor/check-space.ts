import { type StatsFs, statfsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findSecret } from '../../auth/secret.ts';
import { connect } from '../../client/client.ts';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { computeBudget, totalFileBytes } from '../../server/disk/budget.ts';
import { createNodeSpace, type DiskUsage } from '../../server/disk/node-space.ts';
import { listSpaceWarnings } from '../../server/disk/space-warnings.ts';
import { readCredentials } from '../../storage/data-dir/credentials.ts';
import { nodePaths, readIdentity } from '../../storage/data-dir/data-directory.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { findRunningNodes } from '../../storage/data-dir/nodes.ts';
import { attempt } from '../../util/attempt.ts';
import { formatBytes } from '../../util/bytes.ts';
import { StorageError } from '../../util/errors.ts';
import { plural } from '../../util/plural.ts';
import { type CheckResult, fatal, note, ok, warning } from './finding.ts';
import { listNames } from './layout.ts';
import { measureDatabase } from './measure-database.ts';

const REMEDY = 'free up space on this disk, or move the directory to a larger one';

/** The size of the data that counts against the quota, and the quota. */
type QuotaUse = { readonly stored?: number; readonly quota?: number };

/** A running node may take this long to report its status. */
const STATUS_TIMEOUT_MS = 2000;

/**
 * Compares the data with its limits, by the budget that the node itself computes.
 *
 * @param quotaBytes The setting `db.quotaBytes`, or 0 if there is none or it is unknown.
 * @param cluster The name of the node's cluster, or null if it has none yet.
 */
export async function* checkBudget(
  root: string,
  quotaBytes: number,
  cluster: string | null,
): AsyncGenerator<CheckResult> {
  // The check of the lock explains why it cannot be tested.
  const isRunning = attempt(() => lockHolder(root)) !== null;
  const path = join(nodePaths(root).dbPath, FILE_NAME);
  const database = await measureDatabase(path, quotaBytes > 0 && !isRunning);
  const neighbors = (await findNeighbors(root, cluster)).map((it) =>
    totalFileBytes(measureDisk(it)),
  );
  const disk = measureDisk(root);
  const budget = computeBudget(disk, database?.usage ?? null, { neighbors });
  const { data, dataLimit, required, isFull } = budget;
  const counted =
    database?.stored === undefined ? {} : { stored: database.stored, quota: quotaBytes };
  const use: QuotaUse = isRunning ? await requestQuotaUse(root) : counted;
  const { stored, quota = 0 } = use;
  const warnings = listSpaceWarnings(
    { ...use, free: disk.free, required, data, dataLimit },
    isFull,
  );
  const where = `the disk of ${root}`;
  const sharing =
    neighbors.length > 0 ? `, which it shares with ${plural(neighbors.length, 'other node')}` : '';
  if (warnings.length > 0) yield* warnings.map((message) => warning(`${root}: ${message}`));
  else if (isFull) yield warning(`${where} is too full for the next snapshot; ${REMEDY}`);
  else if (!Number.isFinite(disk.free)) yield note(`${where} does not report its size`);
  else {
    const ofQuota =
      stored === undefined
        ? ''
        : `, and ${formatBytes(stored)} of the quota of ${formatBytes(quota)}`;
    yield ok(
      `${formatBytes(disk.free)} free on ${where}${sharing}; the data takes ${formatBytes(data)} ` +
        `of its limit of ${formatBytes(dataLimit)}${ofQuota}`,
    );
  }
  if (quotaBytes > 0 && stored === undefined)
    yield note('the data could not be compared with db.quotaBytes; raftmq health does that');
}

/** Asks a running node, whose buffered writes count against the quota before they are in its file. */
async function requestQuotaUse(root: string): Promise<QuotaUse> {
  try {
    const [node] = findRunningNodes(root);
    if (!node) return {};
    const options = { ...readCredentials(node, findSecret()), follow: false, session: false };
    await using client = connect({ ...options, endpoints: [node.client] });
    return (await client.status({ timeoutMs: STATUS_TIMEOUT_MS })).space ?? {};
  } catch {
    // The node is starting or stuck, or this user may not read its key.
    return {};
  }
}

function measureDisk(root: string): DiskUsage {
  return createNodeSpace(root, { quotaBytes: 0 }).measure();
}

/** Returns the directories next to `root` of the other nodes that divide its file system with it. */
async function findNeighbors(root: string, cluster: string | null): Promise<readonly string[]> {
  const parent = dirname(root);
  const neighbors: string[] = [];
  for (const name of listNames(parent)) {
    const path = join(parent, name);
    if (path === root || !/^\d+$/.test(name)) continue;
    // Another node's problems are reported when its own directory is checked.
    const identity = await readIdentity(path).catch(() => null);
    const isMember = identity?.cluster === cluster && identity.removed === null;
    if (isMember && statSync(path).dev === statSync(root).dev) neighbors.push(path);
  }
  return neighbors;
}

/** A node that has its files starts without new ones, but it needs them for snapshots and the log. */
export function* checkInodes(
  path: string,
  isNew: boolean,
  stat: (path: string) => StatsFs = statfsSync,
): Generator<CheckResult> {
  const { files, ffree } = stat(path);
  // Some file systems do not count inodes.
  if (files === 0 || ffree > 0) return;
  const message = `no inodes free on the disk of ${path}, so the node cannot create files; remove files from this disk, or move the directory to another one`;
  yield isNew ? fatal(new StorageError('FULL', message)) : warning(message);
}

/**
 * Checks that the disk has space for a large file that a node must write before it can start. A node
 * that has its log and its database needs none.
 *
 * @param file describes the file, such as `its log`.
 */
export function* checkSpaceFor(
  path: string,
  file: string,
  neededBytes: number,
  stat: (path: string) => StatsFs = statfsSync,
): Generator<CheckResult> {
  const { bavail, bfree, frsize, blocks } = stat(path);
  // A node that runs as root can also use the reserved blocks.
  const free = (process.getuid?.() === 0 ? bfree : bavail) * frsize;
  if (blocks === 0 || free >= neededBytes) return;
  const message = `${formatBytes(free)} free on the disk of ${path}, but the node needs ${formatBytes(neededBytes)} to create ${file}; ${REMEDY}`;
  yield fatal(new StorageError('FULL', message));
}
