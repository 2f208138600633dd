import { loadConfig } from './load.ts';
import { SETTING_TYPES, type SettingPath, valueAt } from './schema.ts';

/** The description of every setting. `raftmq help settings` prints them, and `npm run docs -- api` lists them. */
const DESCRIPTIONS: Readonly<Record<SettingPath, string>> = {
  cluster:
    'The name of the cluster. A node rejects peers and data from a cluster with another name.',
  nodes: 'The nodes and the endpoints they listen on. A list replaces the default list entirely.',
  'listen.host':
    'The host to bind for the peer, client, events and HTTP ports, if it differs from the advertised one, as behind NAT or in a container. If empty, each port binds the host of its own endpoint. An HTTP address on loopback always stays there.',
  bootstrap:
    'How many of the listed nodes must be running, with empty data directories, to create a new cluster. With majority, which is the default of the built-in node list only, empty nodes can create a second cluster while the others are down. It has no effect once the cluster exists.',
  data: 'The data directory. Node N stores its files in DATA/N.',
  runtime:
    'The threading model. async runs a node on one thread; threaded moves client requests and the database to a second thread.',
  clusterVersion:
    'The highest cluster version to enable. Set it to 10 during an upgrade to keep a rollback to the previous release possible. Lower values count as 10.',
  'raft.heartbeat': "The interval between the leader's heartbeats.",
  'raft.election':
    'The election timeout. A follower starts an election when it has not heard from a leader for a random time in this range. It waits twice the maximum longer for a leader that is only busy.',
  'raft.inflightMessages':
    'The maximum number of unacknowledged append messages from the leader to one follower.',
  'raft.inflightBytes':
    'The maximum total size of unacknowledged entries from the leader to one follower.',
  'raft.messageBytes':
    'The maximum total size of the entries in one append message. A larger entry is sent alone.',
  'raft.windowBytes':
    'The size of the in-memory cache of recent entries. The leader reads older entries from disk when a follower needs them. 0 selects 1/64 of the memory of the host or container, up to 16 MiB.',
  'raft.uncommittedBytes':
    'The maximum total size of uncommitted entries on the leader. Above it, writes are rejected with BUSY.',
  'raft.diskStall':
    'The leader steps down when a disk write takes longer than this, if the other voters are much faster and form a majority.',
  'raft.clockDrift':
    "How much faster one node's clock may run than another's. Lease reads depend on this bound.",
  'wal.segmentBytes': 'The size of one write-ahead log segment. Segments are preallocated.',
  'db.historyRevs':
    'The number of changes retained for `changes` requests and for watchers that reconnect.',
  'db.historyBytes':
    'The maximum total size of the keys and values in the retained changes. With the default, a node keeps no more than twice the size of its data, or 32 MiB if that is larger. A small disk keeps less (docs/deployment.md#disk-space).',
  'db.quotaBytes':
    'The limit on the total size of all keys, values and jobs, or 0 for no limit. A write that would exceed it is rejected with `NO_SPACE`.',
  'db.memtableBytes':
    'The memory for recent writes to keys. A larger value speeds up writes to a large database and lengthens restarts. 0 selects 1/32 of the memory of the host or container, up to 256 MiB.',
  'snapshot.everyEntries':
    'A node takes a snapshot after this many log entries, or less often if its database exceeds 4 MiB.',
  'snapshot.everyBytes':
    'A node takes a snapshot after at most this many bytes of log entries, and sooner if its data or its disk is small. With 0, the interval grows to twice the size of the newest snapshot.',
  'snapshot.keepEntries':
    'The number of entries before a snapshot that stay in the log, so that a lagging follower can catch up without the snapshot.',
  'snapshot.keepBytes':
    'The maximum total size of the entries that snapshot.keepEntries retains. A node keeps less if its data or its disk is small.',
  'snapshot.chunkBytes':
    'The maximum size of the chunks in which the leader sends a snapshot. Up to eight chunks are in flight.',
  'client.valueBytes':
    'The maximum size of a value: the length of a string or binary value, or the msgpack size of any other value.',
  'client.pendingRequests':
    'The maximum number of pending requests on a node. Above it, requests are rejected with BUSY.',
  'client.pendingBytes':
    'The maximum total size of pending requests on a node. Above it, requests are rejected with BUSY.',
  'client.sessions':
    'The maximum number of client sessions. Above it, new sessions are rejected with BUSY.',
  'client.leases': 'The maximum number of leases. Above it, new leases are rejected with BUSY.',
  'access.keys':
    'The directory of named client keys, identical on every node (docs/security.md#named-keys). Without RAFTMQ_SECRET, it also holds the cluster key.',
  'record.bytes':
    'The size of the flight recording in DATA/N/flight, at most a sixteenth of the disk. New turns overwrite the oldest ones. 0 disables recording.',
  'log.level': 'The minimum level of the events to log.',
  'log.format':
    'The log format. pretty is human-readable; auto selects pretty on a terminal and json elsewhere.',
  'log.status':
    'The status line of `raftmq node`. auto shows it below a pretty log on a terminal. Use off if the terminal is recorded, as with `docker run -t`.',
};

/** One setting as the help and the manual present it. */
export type SettingDescription = {
  readonly path: string;
  readonly defaultValue: string;
  readonly description: string;
  /** The valid values. */
  readonly expected: string;
};

/** Describes all settings, in schema order. */
export function describeSettings(): readonly SettingDescription[] {
  // A node list of the user's own has the defaults that matter.
  const defaults = loadConfig({ settings: { nodes: loadConfig({}).nodes } });
  return [...SETTING_TYPES].map(([path, { expected }]) => ({
    path,
    defaultValue: formatDefault(path, valueAt(defaults, path)),
    description: DESCRIPTIONS[path as SettingPath],
    expected,
  }));
}

function formatDefault(path: string, value: unknown): string {
  if (!Array.isArray(value)) return value === '' ? 'none' : String(value);
  return path === 'nodes' ? `${value.length} nodes on loopback` : `[${value.join(', ')}]`;
}
