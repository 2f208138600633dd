import { describeBootstrapWait } from './bootstrap-wait.ts';
import { formatBytes } from './bytes.ts';
import { printable } from './characters.ts';
import type { LogFields } from './logger.ts';

/** Message templates that are selected by the value of the field named in `by`. */
type Variants = {
  readonly by: string;
  readonly otherwise: string;
  readonly [value: string]: string;
};

type Template = string | Variants;

/**
 * The message template of each log event. `{name}` is replaced by the value of that field. Fields
 * that the template does not use are printed after it as name=value.
 */
export const TEMPLATES: Readonly<Record<string, Template | ((fields: LogFields) => Template)>> = {
  // HTTP gateway
  'gateway.listening': 'the gateway is listening on {url}',
  'gateway.cluster': {
    by: 'isReady',
    true: 'the gateway is connected to the cluster',
    otherwise: 'the gateway cannot reach a leader, and keeps trying: {reason}',
  },
  'gateway.audit': 'the token {token} requested {op} {args}',
  'gateway.error': 'the gateway answered a request with status {status}: {reason}',
  'gateway.failed': 'the gateway failed to serve a request: {reason}',
  'gateway.unreleased':
    'cannot return the jobs that the token {token} may have taken from the queue {queue} after ' +
    'its caller hung up; they return when their lease ends: {reason}',
  'gateway.reloaded': 'the gateway has reloaded {path}',
  'gateway.unreadable': {
    by: 'file',
    tokens: 'the gateway refuses all requests until its token file is repaired: {reason}',
    token: 'the gateway refuses some tokens until their entries are repaired: {reason}',
    otherwise: 'the gateway keeps its previous certificate, and cannot restart: {reason}',
  },

  // Process lifecycle
  'node.start': {
    by: 'isNew',
    true: 'starting raftmq {version} as a new node: no data found in {data}',
    otherwise: 'starting raftmq {version} from {data}: term {term}, last log entry {last}',
  },
  'endpoints.unwritten':
    'cannot write {path}, so programs that connect through the data directory may not find this ' +
    'node until it is restarted: {reason}',
  stopping: 'stopping ({reason})',
  'signal.ignored': 'ignoring {signal}; send SIGTERM to stop the process',
  ended: 'exiting immediately ({reason}); all acknowledged votes and entries are on disk',
  stopped: 'stopped',
  fatal: 'fatal error: {reason}',
  'log.lost': {
    by: 'lines',
    1: 'dropped 1 log line: {reason}',
    otherwise: 'dropped {lines} log lines: {reason}',
  },

  // Embedded nodes
  'start.waiting': {
    by: 'why',
    lock: 'waiting up to {timeoutMs} ms for the process with pid {holder} to release {path}',
    shared:
      'cannot reach the shared node that the process with pid {holder} runs; waiting until it ' +
      'answers or that process releases {path}: {reason}',
    beside:
      'this node is new, but {path} holds the data of another node; waiting for the cluster to ' +
      'answer, so that no second cluster is created',
    otherwise: 'waiting for DNS to resolve {hosts}, to find the member that belongs to this host',
  },
  'shared.keys': {
    by: 'hasKeys',
    true:
      'the shared node in {path} requires keys, and this process inherits them although it omits ' +
      "access.keys or sets it to ''; pass the same access.keys to keep them. A value of '' turns them " +
      'off only once every process that gave them has ended',
    otherwise:
      'this process has a secret or access.keys, but the process that runs the shared node in {path} ' +
      'keeps it open; restart that process with the same secret and settings',
  },
  'shared.options': {
    by: 'why',
    inherited:
      'the shared node in {path} keeps {names}, which this process omits; to remove an option, ' +
      "pass its default, which is '' for http and is shown by raftmq help settings for a setting",
    replaced:
      'this process gives the shared node in {path} another cluster key in {names}, so clients ' +
      'that know only the previous one will be rejected; in a script, omit that setting',
    failed:
      'the shared node in {path} did not start with the values of {names} that this process gave, ' +
      'so it keeps its last ones; correct them, and restart this process: {reason}',
    pending:
      'the new values of {names} do not apply yet, because the process with pid {holder} has not ' +
      'handed over the node in {path}; stop that process',
    otherwise:
      'cannot record the options of the node in {path}, so give the same ones to every process ' +
      'that shares it: {reason}',
  },
  'stop.unreleased':
    'stopping although the cluster has not confirmed the end of {leases} of the leases of this ' +
    'process; their locks, jobs and keys may stay taken until their ttlMs has passed',
  'ready.waiting': 'not ready after {ms} ms, because this node has not caught up yet: {reason}',
  'thread.blocked':
    "the application's event loop, which also runs this node, was blocked or paused for " +
    '{blockedMs} ms, which delays requests, and long blocks cause elections with raft.election = [{now}]; move long tasks to ' +
    'a worker thread, give the process more CPU time, or set raft.election = [{election}] on all nodes',

  // Raft
  role: {
    by: 'role',
    follower: 'became follower in term {term}',
    precandidate: 'starting a pre-vote in term {term}',
    candidate: 'starting an election in term {term}',
    leader: 'became leader of term {term}',
    otherwise: 'became {role} in term {term}',
  },
  leader: 'following node {leader}, the leader of term {term}',
  'leader.lost': ({ former, silence }) =>
    typeof former === 'number'
      ? describeLostLeader(silence)
      : { by: 'former', otherwise: 'no known leader in term {term}' },
  'leader.left': {
    by: 'why',
    term:
      'stepped down as leader of term {term}: ' +
      'leadership was transferred, or other nodes did not receive its heartbeats in time',
    disk:
      'stepped down as leader of term {term}: the disk has stalled, or other work of this ' +
      'process occupies the thread pool of Node.js (see UV_THREADPOOL_SIZE)',
    replication:
      'stepped down as leader of term {term}: its messages did not reach a quorum; ' +
      'check that this node can connect to the peer ports of the other nodes',
    removed: 'stepped down as leader of term {term}: this node is no longer a voter',
    gone: 'stepped down as leader of term {term}: too few nodes are connected to form a quorum',
    paused: 'stepped down as leader of term {term}: process was paused for {pausedMs} ms',
    otherwise: 'stepped down as leader of term {term}: no quorum replied in time',
  },
  'leader.waiting': {
    by: 'why',
    gone:
      'waiting for a majority of the nodes {voters}: cannot reach node {nodes} at {addresses}; ' +
      'start those nodes, or check their addresses and the firewall',
    otherwise:
      'waiting for a leader, although a majority of the nodes {voters} is reachable; ' +
      'check their logs, and that they can connect to this node',
  },
  'link.slow': {
    by: 'why',
    congested:
      'the round trip to node {peer} takes {ms} ms while entries are queued for it; unless that node ' +
      'is overloaded, the link is full, so lower raft.inflightBytes and raft.messageBytes on all nodes',
    otherwise:
      'the round trip to node {peer} takes {ms} ms, so elections may fail with ' +
      'raft.election = [{now}]; set raft.heartbeat = {heartbeat} and ' +
      'raft.election = [{election}] on all nodes',
  },
  members: {
    by: 'outgoing',
    undefined: 'membership at entry {index}: voters {voters}',
    otherwise: 'joint configuration at entry {index}: changing voters from {outgoing} to {voters}',
  },
  'cluster.version': 'cluster version changed from {from} to {to}',
  alarm: '{alarm}',
  'raft.notice': '{notice}',
  'mail.refused': 'rejected a peer message: {reason}',
  'beat.refused': 'rejected a heartbeat: {reason}',

  // Snapshots
  'snapshot.taken': 'took a snapshot at entry {index} ({bytes} bytes)',
  'snapshot.failed': 'failed to take a snapshot: {reason}',
  'snapshot.send': 'sending the snapshot at entry {index} to node {to} ({bytes} bytes)',
  'snapshot.again':
    'node {to} is not catching up: sending it another snapshot ' +
    '(attempt {attempt}, entry {index}, {bytes} bytes); check its disk and CPU, and raise ' +
    'snapshot.keepEntries and snapshot.keepBytes on all nodes',
  'snapshot.retaining':
    'node {to} is catching up slowly: keeping {entries} more log entries ({bytes:size}) for it ' +
    'than snapshot.keepEntries and snapshot.keepBytes allow; watch the free disk space',
  'snapshot.sent': 'finished sending the snapshot at entry {index} to node {to}',
  'snapshot.lost':
    'stopped sending the snapshot at entry {index} to node {to}, because it is outdated or was ' +
    'deleted; sending a newer one',
  'snapshot.no-space':
    'no space for the snapshot at entry {index} ({bytes:size}): receiving and installing it ' +
    'needs {required:size}, but {free:size} are free; this node waits until you free up space',
  'snapshot.interrupted': 'paused receiving the snapshot at entry {index}: {reason}',
  'snapshot.received': 'received the snapshot at entry {index} from node {from}',
  'snapshot.damaged':
    'the snapshot at entry {index} from node {from} arrived damaged; requesting it again. ' +
    'If this repeats, run raftmq doctor on that node',
  'snapshot.install': 'restoring the database from the snapshot at entry {index} ({bytes} bytes)',

  // Storage
  'log.note': 'write-ahead log: {note}',
  'database.note': {
    by: 'isDamaged',
    true: 'database: {note}; check the disk and the memory of this host',
    otherwise: 'database: {note}',
  },
  'database.defragmented': 'defragmented the database file from {before:size} to {after:size}',
  'space.low':
    'the data takes {data:size} of the {limit:size} that are its share of the disk; publishes end at 90%, ' +
    'and other growing writes at 100%. Delete keys or jobs, free up space, or enlarge the disk',
  'space.full': ({ reason, free, required }) => {
    if (reason !== undefined) return 'this node cannot write: {reason}';
    const effect =
      'so this node may fall behind, and publishes or other growing writes get NO_SPACE unless a quorum has space';
    return Number(free) <= Number(required)
      ? 'the disk is full ({free:size} free, but the log and snapshots need {required:size}; the data takes ' +
          `{data:size} of {limit:size}), ${effect}; free up space on the disk, or enlarge it`
      : "the data's share of the disk is full ({data:size} of {limit:size} without the writes in progress, and " +
          `publishes end at 90%; {free:size} free, {required:size} required), ${effect}; delete keys or jobs, ` +
          'free up space, or enlarge the disk';
  },
  'space.available':
    'the disk has space again (the data takes {data:size} of {limit:size}; {free:size} free, ' +
    '{required:size} required)',
  'space.follower':
    'node {peer} has no room to catch up, so this leader trims its log and change history until its ' +
    'snapshot fits in {installable:size}; free up space on that node, or enlarge its disk',
  'quota.low':
    'the stored data takes {stored:size} of the quota of {quota:size}; publishes end at 90%, and ' +
    'other writes that add data at 100%. Delete keys or jobs, or raise db.quotaBytes',
  'quota.reached':
    'the stored data ({stored:size}) is at the limit that the quota of {quota:size} sets, so publishes ' +
    'or other writes that add data are rejected with NO_SPACE; delete keys or jobs, or raise db.quotaBytes',
  'quota.available': 'the stored data ({stored:size}) is within the quota of {quota:size} again',
  'database.differs':
    'database mismatch: node {node} differs from this node after entry {index}. ' +
    'A node that differs from an agreeing majority stops, and says how to replace it. ' +
    'If none does, see docs/troubleshooting.md#databases-that-differ',

  // Network and operating system
  'listen.waiting': 'cannot listen on {endpoint} yet, retrying: {reason}',
  'listen.loopback':
    'host name {host} resolves to the loopback address {address}, which other hosts cannot reach; ' +
    "map it to this host's network address in /etc/hosts",
  'files.used-up':
    'reached the limit of {max} open files, so new clients and watchers are rejected; raise the ' +
    'limit with `ulimit -n`, LimitNOFILE (systemd) or --ulimit nofile (Docker)',

  // Authentication
  'access.keys': ({ added, removed }) =>
    [
      'reloaded the keys in access.keys',
      ...(added === undefined ? [] : ['added or changed: {added}']),
      ...(removed === undefined ? [] : ['removed: {removed}']),
    ].join('; '),
  'access.fault': 'the node ignores files in access.keys until they are repaired: {problem}',
  'access.mounted':
    '{path} is bind-mounted by itself, so this process keeps the old file if the host replaces or ' +
    'deletes it; mount its directory instead, or revoke access only with raftmq {command} remove',
  'access.moving': {
    by: 'stage',
    open:
      'this node is still open to anyone, because its secret lists none first; once every node and ' +
      'client has the secret, restart the nodes one at a time with RAFTMQ_SECRET=SECRET,none',
    closing:
      'this node requires the secret, but still connects to nodes without one; once every node lists ' +
      'the secret first, restart them one at a time without none in RAFTMQ_SECRET',
    otherwise:
      'this node accepts several secrets; to finish the rotation, restart the nodes one at a time ' +
      'with RAFTMQ_SECRET=NEW,OLD, and then with NEW alone',
  },
  'access.plain':
    'accepted a connection without a secret from {address} on the {port} port; ' +
    'check that this client or node has SECRET,none before you close the nodes',
  'access.refused': {
    by: 'reason',
    'unknown-key':
      'rejected a connection from {address}: key {key} belongs to no current secret, and has no ' +
      'usable file in the clients/ directory of access.keys; give the client a current value from ' +
      'raftmq secret --role, repair its file, or authorize it with raftmq keys add',
    'no-node':
      "rejected client {client} at {address}: the {port} port accepts only the cluster's own secret",
    'no-key':
      'rejected a connection to the {port} port: the secret is missing; give the other side ' +
      'RAFTMQ_SECRET or a key file',
    'other-cluster':
      'rejected a connection to the {port} port: the other side tried a wrong secret, or a key file ' +
      'of another cluster; give it the secret that this node lists first',
    protocol:
      'rejected a connection to the {port} port: the other side does not use the ZeroMQ protocol',
    'broken-off': 'connection to the {port} port closed during the handshake',
    otherwise: 'rejected a connection to the {port} port',
  },
  'access.denied': {
    by: 'role',
    null: 'denied {op} for client {client}: its key has been revoked, or its file is unusable',
    otherwise: 'denied {op} for client {client}: the role {role} does not allow it',
  },
  'access.failed': {
    by: 'why',
    missing:
      'the node at {endpoint} requires a secret, but this node has none; restart it with the ' +
      'RAFTMQ_SECRET or access.keys of the other nodes',
    open:
      'the node at {endpoint} has no secret, but this node requires one; restart it with ' +
      "this node's RAFTMQ_SECRET or access.keys, or add none to this node's list during a migration",
    otherwise:
      "the node at {endpoint} rejected this node's secret, so one of the two has a wrong one; give " +
      'all nodes the same RAFTMQ_SECRET, or the same cluster key in access.keys',
  },

  // Audit log. `client` is null in a cluster without keys, where that is no cause for alarm.
  'audit.request': ({ client }) =>
    client === null
      ? 'a client requested {op} {args}'
      : 'client {client} at {address} requested {op} {args}',
  'audit.suppressed': ({ client }) =>
    `did not log {count} more {op} requests${client === null ? '' : ' from client {client}'}`,

  // Flight recorder
  'record.start': 'flight recorder is writing to {path}',
  'record.gap': {
    by: 'turns',
    1: 'flight recorder dropped 1 turn because the disk could not keep up',
    otherwise: 'flight recorder dropped {turns} turns because the disk could not keep up',
  },
  'record.stopped': 'flight recorder stopped: {reason}',

  // Membership
  'cluster.version-setting':
    'clusterVersion is {setting}, but this release needs at least {version} and uses that; ' +
    'set it to {version}, or remove the setting',
  'node.refused': {
    by: 'reason',
    wiped:
      'rejected node {id} at {peer}: incarnation mismatch. Its data directory was wiped, or two ' +
      'nodes use the same ID. Remove node {id} and add it again, or give it a new ID',
    foreign: 'rejected node {id} at {peer}: it belongs to a different cluster, {cluster}',
    outdated:
      'rejected node {id} at {peer}: it supports cluster version {version}, but the cluster ' +
      'requires version {switched}. Upgrade raftmq on that node, and remove its clusterVersion setting',
    unsupported:
      'rejected node {id} at {peer}: it supports cluster version {version}, but a rolling upgrade ' +
      'starts at version {required}. First run raftmq 0.9.0 without a clusterVersion setting on every ' +
      'node, or stop all nodes and start them with this release',
    twin:
      'rejected node {id} at {peer}: duplicate process. Two processes are running with the same ' +
      'data, and the rejected one started later. Stop one of them permanently',
    history:
      'rejected node {id} at {peer}: cluster ID mismatch. Its data and the data of this node are ' +
      'from different clusters with the same name. A node that is outnumbered exits and explains ' +
      'what to do; if none does, run raftmq health',
    machine: 'rejected node {id} at {peer}: {problem}',
    namesake: 'rejected the node at {peer}: it has the same ID as this node ({id})',
    otherwise: 'rejected node {id} at {peer}',
  },
  'peer.foreign':
    'the address of node {id} belongs to a node of a different cluster, {cluster}, which rejects ' +
    'this node. If that cluster has replaced this one, stop this node. Otherwise correct the address ' +
    'with member.update, or remove node {id}',
  'peer.history':
    'cluster ID mismatch: node {id} belongs to a different cluster with the same name, and rejects ' +
    'this node. One of the two clusters was re-created, restored or recovered; give it a ' +
    'different name or different addresses, or stop it',
  'peer.former':
    'this node runs as a cluster of its own, but node {id} is in another cluster that knows ' +
    'member {self} with a different data directory. If this node has lost its data, stop it, keep ' +
    'the directories of all nodes, and see docs/troubleshooting.md#two-clusters-with-one-name',
  'bootstrap.waiting': describeBootstrapWait('{nodes}'),
  'peer.unusable': 'cannot connect to a member: {problem}',
  'members.differ':
    'the configuration lists nodes {configured}, but the cluster members are {members}; ' +
    'using the membership in the Raft log',
  'members.unlisted':
    'the cluster has the voters {voters}, but members lacks node {nodes}, which still counts ' +
    'toward every majority. Editing members removes no node: if it is gone, call ' +
    'client.removeMember(ID) while a majority is running, and otherwise list it again. If the ' +
    'majority is permanently lost, see raftmq recover',
  'members.absent':
    'members lists node {nodes}, but the cluster has only the nodes {members} and tolerates fewer ' +
    'failures than the list suggests; start the missing nodes with autoJoin, or delete them from members',
  removed: `this node was removed from the cluster (entry {index}) and is stopping; to add it again, start it with --join (or with autoJoin and an empty data directory)`,
  'join.waiting': 'cannot reach the cluster at {endpoints} yet, retrying: {reason}',
  'join.asking': 'requesting to join the cluster as node {id}',
  'members.wrong': `cannot update a member's address, which differs from the recorded one: {reason}. If the other member no longer exists, remove it (raftmq remove ID); otherwise give each member its own address`,
  'join.moved': "updated this node's address in the cluster membership from {was} to {is}",
  'join.refused': 'the cluster has not accepted the join request yet: {reason}',
  'join.added': {
    by: 'isPermanent',
    true: 'joined the cluster as a learner; this node does not vote unless an operator promotes it',
    otherwise: 'joined the cluster as a learner; this node becomes a voter once it has caught up',
  },
  'join.behind': 'catching up: last entry is {last}, cluster commit index is {commit}',
  'join.promoted': 'caught up and became a voter',

  // Connections and requests
  'peer.up': 'link to node {peer} is up',
  'peer.down': 'link to node {peer} is down',
  'queue.crash': ({ count, outcome }) => {
    const [jobs, them] = count === 1 ? ['job {jobs}', 'it'] : ['{count} jobs ({jobs})', 'them'];
    const event = `a worker has crashed while running ${jobs} of the queue {queue} (crash {crashes})`;
    return outcome === 'dead'
      ? `${event}; fix the cause, and retry ${them} from the dead letters`
      : `${event}; further crashes can end ${them}, so check the worker's log for the cause`;
  },
  'queue.shutdown': ({ count }) => {
    const [jobs, them] = count === 1 ? ['job {jobs}', 'it'] : ['{count} jobs ({jobs})', 'them'];
    return (
      `{shutdowns} shutdowns in a row have interrupted ${jobs} of the queue {queue}, which delays ${them}; ` +
      'check whether a job makes its worker exit, or let workers wait longer when they close'
    );
  },
  'clock.differs':
    "the clock of node {peer} is {ms} ms ahead of this node's, so one of them is wrong; " +
    'synchronize the clocks of all hosts, for example with NTP',
  'queue.trimmed':
    'removing the {count} oldest completed jobs of the queue {queue}, because a write needs their space; ' +
    'lower keepCompleted, or enlarge the disks or db.quotaBytes',
  'queue.unforwarded':
    'the notices of {count} dead letters of the queue {queue} wait for the queue {target}, because {reason} (queues affected: {queues})',
  'queue.unplanned':
    'cannot plan the next run of the repeating job {key} of the queue {queue}: {reason}; ' +
    'update Node.js on this node, transfer leadership, or replace the job',
  'request.failed':
    'rejected a request because of an internal error: {reason}. This is a bug in raftmq or in a custom state machine: please report it with the stack',
  'reply.invalid':
    'applied {op}, but cannot send its reply: {reason}. Correct the custom state machine',
  'apply.failed':
    'stopping because the state machine failed to apply an entry from {first} to {last}: {reason}. ' +
    'The entry is committed, so it is applied again at every start; ' +
    'correct the cause, and restart the node',
  'handler.failed':
    '{handler} threw at entry {index}: {reason}. Changes that it made before are kept; ' +
    'to reject a call, throw a Rejection before changing the state',
  'handler.interrupted':
    'the previous process ended while {handler} was running at entry {index}. That entry runs again ' +
    'now. If the process ends again, deploy code in which this handler rejects its input',
  'result.large':
    '{handler} returned {result}, and every node encodes each result, also when it replays its log; ' +
    'if the caller does not need it, return nothing',
  'replay.unchecked':
    'cannot write checksums to {path}, so a replay after a crash may go unchecked: {reason}',
  'machine.commands':
    'the code on node {peer} lacks the commands {commands}, so they are rejected until every member ' +
    'has them; to add a command node by node, raise `version` and list the command in `since`',
  'upgrade.failed':
    'machine version {version} is not enabled, because upgrade fails on a copy of the state: ' +
    '{reason}. Deploy corrected code, or return to the previous code',
  'state.slow':
    'encoding the state took {ms} ms, during which commands wait, and they time out after 5 s by ' +
    'default; make the state smaller, or raise timeoutMs',
  'work.failed':
    'the work of whileLeader failed in term {term}, and restarts in a second: {reason}',
  'machine.version': 'machine version {version} is in effect',
  'machine.nondeterministic':
    'a handler is not deterministic: the state or a result after entry {index} differs from that ' +
    'of node {peer}. Use context.now and context.random() instead of Date and Math.random(), ' +
    'keep all data in the state, and do not change the state in a query or a view',
  'state.unsupported':
    'no snapshot can be taken after entry {index}, so the log keeps growing: {reason}',
  'operation.reserved':
    'the state machine defines the operations {ops}, which never reach it because the node handles ' +
    'them itself; rename them',
  'link.reset': 'reset the connection to a node that is not reading its messages',
  'consumer.slow': {
    by: 'action',
    'reject-requests': 'rejecting the requests of a client until it reads its replies',
    'drop-events': 'dropping events for a subscriber that is not reading them',
    otherwise: 'reset the connections of all subscribers to free the events that one has not read',
  },
  'reply.undelivered': {
    by: 'reason',
    full: 'dropped replies because a client is not reading them',
    peer: 'dropped replies to forwarded requests because the other node is not receiving them',
    otherwise: 'dropped replies because a client disconnected',
  },
};

export const SILENCE_CAUSES: Readonly<Record<string, string>> = {
  busy: 'it answers pings, so its event loop is probably blocked',
  congested: 'the link to it is congested, so lower raft.inflightBytes and raft.messageBytes',
  interrupted: 'it has stepped down, or the network was interrupted',
  unreachable: 'it answers no pings, so the network or its host has failed, or it is frozen',
};

const describeLostLeader = (silence: unknown): Variants => ({
  by: 'why',
  term: 'lost leader node {former}: term {term} has started and has no known leader yet',
  removed: 'lost leader node {former} in term {term}: it is no longer a voter',
  silent:
    'lost leader node {former} in term {term}: it is connected but sent no heartbeat in time; ' +
    (SILENCE_CAUSES[String(silence)] ?? 'check its process and the network'),
  paused: 'lost leader node {former} in term {term}: this process was paused for {pausedMs} ms',
  otherwise: 'lost leader node {former} in term {term}',
});

export const LOG_EVENTS: readonly string[] = Object.keys(TEMPLATES);

export type LogMessage = {
  readonly text: string;
  /** The fields that have a value, and that `text` does not include. */
  readonly rest: readonly (readonly [name: string, value: unknown])[];
};

export function formatLogMessage(event: string, fields: LogFields): LogMessage {
  const definition = TEMPLATES[event] ?? event;
  const entry = typeof definition === 'function' ? definition(fields) : definition;
  const isPlain = typeof entry === 'string';
  const template = isPlain ? entry : (entry[String(fields[entry.by])] ?? entry.otherwise);
  const usedFields = new Set(isPlain ? [] : [entry.by]);
  const { suppressed } = fields;
  const noun = suppressed === 1 ? 'message' : 'messages';
  const suffix = suppressed === undefined ? '' : ` ({suppressed} similar ${noun} suppressed)`;
  const text = (template + suffix).replace(/\{(\w+)(:size)?\}/g, (_, name: string, isSize) => {
    const value = fields[name];
    usedFields.add(name);
    return isSize && Number.isFinite(value) ? formatBytes(value as number) : formatLogValue(value);
  });
  const rest = Object.entries(fields).filter(
    ([name, value]) => !usedFields.has(name) && value !== undefined && value !== null,
  );
  return { text, rest };
}

/**
 * Formats a field value. It escapes control characters, because the value may come from another
 * host.
 */
export function formatLogValue(value: unknown): string {
  if (Array.isArray(value)) return value.map(formatLogValue).join(',');
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? 'nothing');
  return printable(text);
}
