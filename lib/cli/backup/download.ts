import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, RaftmqError, type Result } from '../../client/client.ts';
import { hasCode } from '../../client/common/error-policy.ts';
import type { Index } from '../../raft/types.ts';
import { parseDescription, type SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { TransportError } from '../../util/errors.ts';
import {
  type BackupContext,
  connectToNode,
  notCurrentError,
  SNAPSHOT_TIMEOUT_MS,
} from './node-client.ts';

/** The size of one read. It divides the snapshot's chunk size, so that every reply is full. */
const READ_BYTES = 128 * 1024;
const READS_IN_FLIGHT_MAX = 16;
/** Fewer reads are kept in flight when one takes longer than this. */
const SLOW_READ_MS = 1000;
/** A node that has started to serve a backup may be silent for at least this long. */
const STALL_MS_MIN = 30_000;
const STATUS_INTERVAL_MS = 1000;

/** A node that has applied `index`, which covers every write acknowledged before the backup. */
type CurrentNode = { readonly client: Client; readonly node: number; readonly index: Index };

/** No node could provide a backup. */
export class DownloadError extends TransportError {
  /** True if no endpoint could be reached. */
  readonly isUnreachable: boolean;

  constructor(failures: ReadonlyMap<string, Error>) {
    const reasons = [...failures].map(([endpoint, { message }]) => `\n  ${endpoint}: ${message}`);
    super(`cannot download a backup:${reasons.join('')}`);
    this.isUnreachable = failures.values().every((error) => hasCode(error, 'UNREACHABLE'));
  }
}

/**
 * Downloads a backup from the first node that proves to be up to date. If that node fails, the next
 * one is used. All nodes are asked at once, so that an unreachable one causes no delay.
 */
export async function downloadBackup(
  endpoints: readonly string[],
  context: BackupContext,
): Promise<SnapshotMetadata> {
  context.progress.start('waiting for an up-to-date node');
  await using clients = new AsyncDisposableStack();
  const failures = new Map<string, Error>();
  const candidates = new Map(
    [...new Set(endpoints)].map((endpoint) => {
      const synced = syncNode(clients.use(connectToNode(endpoint, context)), context);
      return [endpoint, Promise.allSettled([synced]).then(() => ({ endpoint, synced }))];
    }),
  );
  while (candidates.size > 0) {
    const { endpoint, synced } = await Promise.race(candidates.values());
    candidates.delete(endpoint);
    try {
      const node = await synced;
      return await download(node, context).catch((error: unknown) => {
        // A node that finds its snapshot damaged takes a new one, so a second attempt can succeed.
        if (hasCode(error, 'COMPACTED')) return download(node, context);
        throw error;
      });
    } catch (error) {
      // Any other error is a local failure or a bug, as opposed to a failure of this node.
      if (!(error instanceof RaftmqError || error instanceof TransportError)) throw error;
      failures.set(endpoint, error);
    }
  }
  throw new DownloadError(failures);
}

async function syncNode(client: Client, { timeoutMs }: BackupContext): Promise<CurrentNode> {
  const { node } = await client.status({ timeoutMs });
  try {
    const { index } = await client.request('snapshot', { backup: 'sync' }, { timeoutMs });
    return { client, node, index: Number(index) };
  } catch (error) {
    if (!(error instanceof RaftmqError) || !NOT_CURRENT_CODES.includes(error.code)) throw error;
    throw notCurrentError(
      node,
      error.code === 'TIMEOUT' ? `it timed out after ${timeoutMs} ms` : error.message,
    );
  }
}

const NOT_CURRENT_CODES: readonly string[] = ['NO_LEADER', 'NOT_LEADER', 'TIMEOUT'];

async function download(current: CurrentNode, context: BackupContext): Promise<SnapshotMetadata> {
  const { client, node } = current;
  const { file, progress } = context;
  const timeoutMs = Math.max(context.timeoutMs, STALL_MS_MIN);
  progress.start(`node ${node} is taking a snapshot`);
  const { description, bytes, checksum } = await openSnapshot(client, timeoutMs);
  const info = parseDescription(String(description), Number(bytes));
  if (typeof info === 'string') {
    throw new TransportError(
      `node ${node} sent an unreadable snapshot: ${info}; upgrade this command`,
    );
  }
  const { snapshot } = info;
  if (snapshot.index < current.index) {
    throw notCurrentError(node, `its snapshot lacks entry ${current.index}`);
  }
  file.checkSpace(snapshot.bytes);
  progress.start(`downloading from node ${node}`, snapshot.bytes);
  const read = async (offset: number): Promise<Uint8Array> => {
    const range = { index: snapshot.index, checksum, offset, length: READ_BYTES };
    const { data } = await client.request('snapshot', { backup: 'read', ...range }, { timeoutMs });
    if (data instanceof Uint8Array) return data;
    throw new TransportError(`node ${node} sent no data for offset ${offset}; try again`);
  };
  const written = await file.write(async (write) => {
    for await (const data of readPipelined(snapshot.bytes, read)) {
      await write(data);
      progress.advance(data.length);
    }
    return { ...info, isReceived: false };
  });
  if (written.snapshot.checksum === checksum) return written;
  throw new TransportError(`the snapshot from node ${node} failed its checksum; try again`);
}

/** Requests the snapshot, and meanwhile polls the node, so that its failure is noticed early. */
async function openSnapshot(client: Client, timeoutMs: number): Promise<Result> {
  const controller = new AbortController();
  const { signal } = controller;
  const pollUntilFailure = async (): Promise<never> => {
    for (;;) {
      await sleep(STATUS_INTERVAL_MS, undefined, { signal });
      await client.status({ timeoutMs, signal });
    }
  };
  const options = { timeoutMs: SNAPSHOT_TIMEOUT_MS, signal };
  const opened = client.request('snapshot', { backup: 'open' }, options);
  return await Promise.race([opened, pollUntilFailure()]).finally(() => controller.abort());
}

/** Yields the parts of a file in order, with as many reads in flight as the link delivers in time. */
async function* readPipelined(
  bytes: number,
  read: (offset: number) => Promise<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const inflight: { readonly data: Promise<Uint8Array>; readonly sentAt: number }[] = [];
  for (let offset = 0, depth = 1; offset < bytes || inflight.length > 0;) {
    for (; offset < bytes && inflight.length < depth; offset += READ_BYTES) {
      const data = read(offset);
      data.catch(() => {}); // The error is thrown when this read's turn comes.
      inflight.push({ data, sentAt: performance.now() });
    }
    const { data, sentAt } = inflight.shift() as (typeof inflight)[number];
    yield await data;
    const isSlow = performance.now() - sentAt > SLOW_READ_MS;
    depth = isSlow ? Math.max(1, depth - 1) : Math.min(READS_IN_FLIGHT_MAX, depth + 1);
  }
}
