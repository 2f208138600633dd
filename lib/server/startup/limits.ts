import { totalmem } from 'node:os';
import { type Config, MESSAGE_BYTES_MAX, VALUE_BYTES_MAX } from '../../../config/schema.ts';
import type { KvLimits } from '../../kv/state-machine.ts';
import { REQUEST_OVERHEAD_BYTES } from '../../protocol/client/request.ts';
import type { NetworkLimits } from '../../transport/sockets.ts';
import type { NodeLimits, SnapshotOptions } from '../context.ts';
import type { NodeSpace } from '../disk/node-space.ts';

/** The send queue limit per peer, in messages. It exceeds the leader's in-flight limit. */
const PEER_QUEUE_MESSAGES_MAX = 1024;
const PEER_REPLY_BYTES = 64 << 20;
/**
 * An oversized client frame up to this size gets an error reply. A client that sends a larger frame
 * is disconnected.
 */
const CLIENT_FRAME_BYTES_MAX = 16 << 20;
/** The space that a reply may need in addition to one value. */
const REPLY_OVERHEAD_BYTES = 1 << 20;
const DEFAULT_HISTORY_BYTES = 256 << 20;
const MEMTABLE_BYTES_MAX = 256 << 20;
const WINDOW_BYTES_MAX = 16 << 20;
/** Small segments or few open files never make snapshots more frequent than this. */
const LOG_BYTES_MIN = 256 << 20;
/** The limit on open files if the system does not report it. This is the lowest usual one. */
const ASSUMED_FILES_MAX = 1024;

/**
 * Derives a node's size limits from its configuration.
 *
 * The limits on peer messages are constants. What a peer sends depends on its own settings, which
 * change one node at a time, and on the entries that are already in the log. A follower that
 * rejected one entry could never accept any later entry.
 */
export function computeLimits({ client, raft }: Config): NodeLimits & NetworkLimits {
  return {
    ...client,
    applyMs: raft.heartbeat / 3,
    recordBytes: maxRecordBytes(VALUE_BYTES_MAX),
    peerFrameBytes: 2 * MESSAGE_BYTES_MAX,
    clientFrameBytes: Math.max(CLIENT_FRAME_BYTES_MAX, 2 * maxRecordBytes(client.valueBytes)),
    pingTimeoutMs: raft.election[0],
    peerMessages: PEER_QUEUE_MESSAGES_MAX,
    // A healthy link carries entries, forwarded requests, and replies or snapshot chunks.
    peerQueueBytes: raft.inflightBytes + client.pendingBytes + PEER_REPLY_BYTES,
  };
}

/** Returns the maximum size of an entry or reply that holds a value of `valueBytes`. */
function maxRecordBytes(valueBytes: number): number {
  return valueBytes + REQUEST_OVERHEAD_BYTES + REPLY_OVERHEAD_BYTES;
}

/** Derives the limits of the built-in key-value database from the configuration. */
export function computeDatabaseLimits({ client, db }: Config): KvLimits {
  return {
    valueBytes: client.valueBytes,
    history: { revs: db.historyRevs, bytes: db.historyBytes },
    sessions: client.sessions,
    leases: client.leases,
  };
}

/**
 * The history is part of every snapshot, so by default a small database keeps only a part of
 * `db.historyBytes`. Any other value is a user's choice, which only the disk limits.
 */
export function computeSpaceSettings({ db }: Config): Pick<NodeSpace, 'quotaBytes' | 'historyFor'> {
  const { quotaBytes, historyBytes } = db;
  if (historyBytes !== DEFAULT_HISTORY_BYTES) return { quotaBytes };
  // While the history is within the limit, none is set, because new data may raise it at any moment.
  const historyFor = (data: number, history: number): number =>
    history > 2 * data ? Math.max(2 * data, historyBytes / 8) : Infinity;
  return { quotaBytes, historyFor };
}

/** Returns the memory that this process may use. Without a limit, Node.js reports 0 or a huge number. */
function readMemoryLimit(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Infinity);
}

/**
 * Returns the sizes that 0 stands for in the settings that depend on the memory of the process. A
 * node holds two memtables while it flushes one, and their indexes add a third to their size.
 */
export function memorySettings(memoryBytes = readMemoryLimit()) {
  const share = (part: number, max: number): number =>
    Math.min(max, Math.floor(memoryBytes * part));
  return {
    'db.memtableBytes': share(1 / 32, MEMTABLE_BYTES_MAX),
    'raft.windowBytes': share(1 / 64, WINDOW_BYTES_MAX),
  };
}

/** Returns the size limit of the entry cache. */
export function computeWindowBytes({ raft }: Config): number {
  return raft.windowBytes || memorySettings()['raft.windowBytes'];
}

/**
 * Returns the most log after a snapshot that the process can afford. The index of the log takes up
 * to eight bytes per entry, which may be 1/16 of the memory. Each segment is an open file, and the
 * segments may take 1/16 of those too, which is half of what the connection gate reserves.
 */
export function computeLogMax(
  segmentBytes: number,
  filesMax: number | null,
  memoryBytes = readMemoryLimit(),
): NonNullable<SnapshotOptions['logMax']> {
  const bytes = Math.max(LOG_BYTES_MIN, ((filesMax ?? ASSUMED_FILES_MAX) / 16) * segmentBytes);
  return { entries: Math.floor(memoryBytes / 128), bytes };
}
