import { type Config, MESSAGE_BYTES_MAX, VALUE_BYTES_MAX } from '../../config/schema.ts';
import type { KvLimits } from '../kv/state-machine.ts';
import { REQUEST_OVERHEAD_BYTES } from '../protocol/client/request.ts';
import type { NetworkLimits } from '../transport/sockets.ts';
import type { NodeLimits } from './context.ts';

/** Messages on their way to one peer: more than the leader's window of entries ever holds. */
const PEER_MESSAGES = 1024;
/** Frames of clients up to here are refused with a reply; larger ones end the connection. */
const CLIENT_FRAME_BYTES = 16 << 20;
/** A reply may hold so much besides one value. */
const REPLY_OVERHEAD_BYTES = 1 << 20;

/**
 * Sizes that follow from the configuration, in bytes. Those for mail of peers do not: what they send
 * goes by their settings, which are changed node by node, and by what was let into the log before. A
 * follower that refused an entry would hold up all that come after it.
 */
export function computeLimits({ client }: Config): NodeLimits & NetworkLimits {
  return {
    ...client,
    recordBytes: maxRecordBytes(VALUE_BYTES_MAX),
    peerFrameBytes: 2 * MESSAGE_BYTES_MAX,
    clientFrameBytes: Math.max(CLIENT_FRAME_BYTES, 2 * maxRecordBytes(client.valueBytes)),
    peerMessages: PEER_MESSAGES,
  };
}

/** Of an entry, or a reply, with a value of that size. */
function maxRecordBytes(valueBytes: number): number {
  return valueBytes + REQUEST_OVERHEAD_BYTES + REPLY_OVERHEAD_BYTES;
}

/** What the key-value database holds at most. */
export function computeDatabaseLimits({ client, db }: Config): KvLimits {
  return {
    valueBytes: client.valueBytes,
    history: { revs: db.historyRevs, bytes: db.historyBytes },
    sessions: client.sessions,
    leases: client.leases,
  };
}
