import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, RaftmqError } from '../../client/client.ts';
import type { Status } from '../../client/common/operations.ts';
import type { Index } from '../../raft/types.ts';
import type { SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { copyNewestSnapshot } from '../../tools/backup/from-directory.ts';
import { TransportError } from '../../util/errors.ts';
import {
  type BackupContext,
  connectToNode,
  notCurrentError,
  SNAPSHOT_TIMEOUT_MS,
} from './node-client.ts';

const POLL_MS = 100;
/** The time for one status request to another member, or for one snapshot request. */
const ATTEMPT_MS = 2000;

/**
 * Backs up a running node of a release that cannot serve downloads. This function makes sure that
 * the node is up to date, has it take a snapshot, and copies that from its directory.
 */
export async function backUpOlderNode(
  root: string,
  endpoint: string,
  context: BackupContext,
): Promise<SnapshotMetadata> {
  const { file, progress } = context;
  await using client = connectToNode(endpoint, context);
  progress.start('waiting for the node to be up to date');
  const index = await waitUntilCurrent(client, context);
  progress.start('the node is taking a snapshot');
  await takeSnapshot(client, index);
  return await copyNewestSnapshot(root, index, file, progress);
}

/** Returns an applied index that covers every write acknowledged before the call. */
async function waitUntilCurrent(client: Client, context: BackupContext): Promise<Index> {
  const { timeoutMs } = context;
  const deadline = performance.now() + timeoutMs;
  let index: Index | null = null;
  for (; ; await sleep(POLL_MS)) {
    index ??= await findLeaderIndex(client, context);
    const { node, applied } = await client.status({ timeoutMs });
    if (index !== null && applied >= index) return index;
    if (performance.now() < deadline) continue;
    throw notCurrentError(
      node,
      index === null
        ? 'the leader and a majority of the voters did not reply on their client endpoints'
        : `it has applied entry ${applied} of ${index}`,
    );
  }
}

/**
 * Returns the end of the leader's log, or null if no leader can be confirmed. A leader has every
 * acknowledged write unless a later one was elected, of which a majority would know the term.
 */
async function findLeaderIndex(client: Client, context: BackupContext): Promise<Index | null> {
  const own = await client.status({ timeoutMs: context.timeoutMs });
  const { members, joint, index } = await client.members({ timeoutMs: context.timeoutMs });
  const voters = members.filter(({ role }) => role === 'voter');
  const statuses = await Promise.all(
    voters.map(async ({ id, client: endpoint }) => {
      const status = id === own.node ? own : await fetchStatus(endpoint, context);
      return status?.node === id ? [status] : [];
    }),
  ).then((lists) => lists.flat());
  const term = Math.max(...statuses.map((status) => status.term));
  const leader = statuses.find((status) => status.role === 'leader' && status.term === term);
  const hasSameMembers = !joint && (leader?.membersIndex ?? index) === index;
  return leader && hasSameMembers && 2 * statuses.length > voters.length ? leader.last : null;
}

async function fetchStatus(endpoint: string, context: BackupContext): Promise<Status | null> {
  await using client = connectToNode(endpoint, context);
  return await client.status({ timeoutMs: ATTEMPT_MS }).catch((error: unknown) => {
    if (error instanceof RaftmqError) return null;
    throw error;
  });
}

/**
 * Requests snapshots until one includes `minIndex`. An older node reports a full disk as NOT_READY,
 * which the client retries until its timeout. Each request is therefore short, and the next one
 * joins the snapshot in progress.
 */
async function takeSnapshot(client: Client, minIndex: Index): Promise<void> {
  const deadline = performance.now() + SNAPSHOT_TIMEOUT_MS;
  while (performance.now() < deadline) {
    try {
      const { index } = await client.snapshot({ timeoutMs: ATTEMPT_MS });
      if (index >= minIndex) return;
    } catch (error) {
      if (!(error instanceof RaftmqError) || error.code !== 'TIMEOUT') throw error;
    }
  }
  throw new TransportError(
    `the node did not finish a snapshot within ${SNAPSHOT_TIMEOUT_MS} ms; check its log`,
  );
}
