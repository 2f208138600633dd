import { printable } from './characters.ts';
import type { LogFields } from './logger.ts';

/** The sentence for each value of the field `by`. */
type Variants = {
  readonly by: string;
  readonly otherwise: string;
  readonly [value: string]: string;
};

type Template = string | Variants;

/** What each event says. Fields that the sentence does not mention follow it as name=value. */
const TEMPLATES: Readonly<Record<string, Template | ((fields: LogFields) => Template)>> = {
  // life of the process
  'node.start': {
    by: 'isNew',
    true: 'starts raftmq {version} anew: there was no data in {data}',
    otherwise: 'starts raftmq {version} in term {term}, with a log up to entry {last}, from {data}',
  },
  'data.beside':
    'begins anew, and there is other data of this node in {path}: if that is what it should go on from, stop all nodes, and name the directory above that one',
  stopping: 'is stopping ({reason})',
  ended: 'ends at once ({reason}); what it has promised is on disk',
  stopped: 'stopped',
  fatal: 'cannot go on: {reason}',
  'log.lost': '{lines} lines are missing here: {reason}',

  // Raft
  role: {
    by: 'role',
    follower: 'is a follower in term {term}',
    precandidate: 'asks whether it would win an election after term {term}',
    candidate: 'stands for election in term {term}',
    leader: 'LEADER of term {term}',
    otherwise: 'is now {role} in term {term}',
  },
  leader: 'follows node {leader}, the leader of term {term}',
  'leader.lost': ({ former }) =>
    typeof former === 'number'
      ? LEADER_LOST
      : { by: 'former', otherwise: 'knows no leader in term {term}' },
  'leader.left': {
    by: 'why',
    term: 'no longer leads term {term}: it has handed over, or others have not heard it in time',
    disk: 'no longer leads term {term}: its disk has stalled',
    gone: 'no longer leads term {term}: too many nodes are gone, and the rest is no majority',
    paused: 'no longer leads term {term}: this process stood still for {pausedMs} ms',
    otherwise: 'no longer leads term {term}: no majority has answered it in time',
  },
  'link.slow':
    'a round trip to node {peer} takes {ms} ms: elections may fail with raft.election = [{now}]. Set raft.heartbeat = {heartbeat} and raft.election = [{election}] on all nodes',
  members: {
    by: 'outgoing',
    undefined: 'the voters are {voters} (entry {index})',
    otherwise:
      'the voters are to be {voters}, in place of {outgoing}, and both decide until then (entry {index})',
  },
  'cluster.version': 'the cluster has switched from version {from} to version {to}',
  alarm: '{alarm}',
  'raft.notice': '{notice}',
  'mail.refused': 'refused a message of a peer: {reason}',
  'beat.refused': 'refused a heartbeat: {reason}',

  // snapshots
  'snapshot.taken': 'took a snapshot up to entry {index}, {bytes} bytes',
  'snapshot.failed': 'took no snapshot: {reason}',
  'snapshot.send': 'sends node {to} the snapshot up to entry {index}, {bytes} bytes',
  'snapshot.again':
    'node {to} does not catch up: sends it a snapshot for the {attempt}th time, up to entry {index}, {bytes} bytes',
  'snapshot.sent': 'node {to} has the whole snapshot up to entry {index}',
  'snapshot.lost':
    'the snapshot up to entry {index}, on its way to node {to}, is gone: sends another',
  'snapshot.received': 'has the whole snapshot of node {from}, up to entry {index}',
  'snapshot.damaged':
    'the snapshot of node {from}, up to entry {index}, arrived damaged: asks for it again',
  'snapshot.install': 'replaces its database by the snapshot up to entry {index}, {bytes} bytes',

  // disk
  'log.note': 'log: {note}',
  'database.note': 'database: {note}',
  'database.differs':
    'the database of node {node} is not the same as this one (after entry {index}): compare both with those of the other nodes, and replace the one that stands alone: remove that node, and add it again with an empty data directory and a new id',

  // limits of the process and the system
  'listen.waiting': 'waits until it can listen on {endpoint}: {reason}',
  'listen.loopback':
    'the name {host} is {address} on this machine, which other machines cannot reach: have /etc/hosts say its address in the network',
  'access.open':
    'whoever reaches {endpoint} reads and writes everything; to let in only who has a key: raftmq help keys',
  'ports.outgoing':
    'the system may give port {ports} to a connection while this node is down, and it could not start then: {remedy}',
  'files.used-up':
    'open files are used up (the limit is {max}): turns away new clients and watchers; raise it with `ulimit -n`, LimitNOFILE of systemd or --ulimit nofile of Docker',

  // keys
  'access.keys': ({ added, removed }) =>
    [
      'goes by other keys from now on',
      ...(added === undefined ? [] : ['new or changed: {added}']),
      ...(removed === undefined ? [] : ['gone: {removed}']),
    ].join('; '),
  'access.fault': 'goes on with the keys that it had: {problem}',
  'access.moving': {
    by: 'plain',
    listen:
      'takes connections without keys too (access.plain = listen): once every node runs so, go on with dial',
    otherwise:
      'takes connections with keys only, and makes some without (access.plain = dial): once every node runs so, go on without access.plain',
  },
  'access.restart':
    'listens with the key that the cluster had when it started, and there is another one now: restart the nodes one after the other, and then remove the old key',
  'access.outdated':
    'listens with a key of the cluster that is gone from access.keys, so that the others cannot reach it: restart it now',
  'access.plain':
    'somebody at {address} came to the {port} port without a key: it needs one before this node runs with access.plain = dial',
  'access.refused': {
    by: 'reason',
    'unknown-key':
      'refused somebody at {address}: no file in clients/ of access.keys has the key {key} (raftmq keys add)',
    'no-node':
      'refused {client}, at {address}: its key is that of a client, and the {port} port is for nodes',
    'no-key': 'refused somebody without a key at the {port} port',
    'other-cluster':
      'refused somebody at the {port} port who takes this for a cluster with another key: give it the cluster.key of this one',
    protocol: 'refused somebody at the {port} port who does not speak the protocol of ZeroMQ',
    'broken-off': 'somebody went away in the middle of the greeting at the {port} port',
    otherwise: 'refused somebody at the {port} port',
  },
  'access.denied': {
    by: 'role',
    null: 'refused {op} to {client}: its key has been taken away',
    otherwise: 'refused {op} to {client}, whose key has the role {role}',
  },
  'access.failed':
    'the node at {endpoint} takes none of the keys in access.keys: give all nodes the same files, and restart those that were started before the key of the cluster was changed',

  // flight recorder
  'record.start': 'records every turn in {path}',
  'record.gap': 'the disk could not keep up: {turns} turns are missing in the recording',
  'record.stopped': 'records no longer: {reason}',

  // who takes part
  'node.refused': {
    by: 'reason',
    wiped:
      'refused node {id} at {peer}: it has other data than the member of that name. Its disk was wiped, or two processes have one id: remove {id} and add it anew, or give it a new id',
    foreign: 'refused node {id} at {peer}: it is of the cluster {cluster}',
    outdated:
      'refused node {id} at {peer}: its program speaks version {version}, and the cluster has switched to version {switched}. Start it with the newer program, and without the setting clusterVersion',
    twin: 'refused node {id} at {peer}: two processes run with its data, and this one was started later. Stop one of them for good',
    history:
      'refused node {id} at {peer}: it has data of another history of the cluster, from before it was founded anew, restored or recovered, or from another backup. Start it with an empty data directory',
    namesake: 'refused a node at {peer}: it has the id of this one, {id}',
    otherwise: 'refused node {id} at {peer}',
  },
  'peer.foreign':
    'node {id} refuses this node: at its address there is a node of the cluster {cluster}; correct the address with member.update, or remove it',
  'peer.history':
    'node {id} refuses this node: their clusters have one name and another history. One of the two was founded anew, restored or recovered: give it its own name or addresses, or stop it',
  'peer.unusable': 'cannot dial a member: {problem}',
  'members.differ':
    'the configuration names the nodes {configured}, and the members of the cluster are {members}: those of the log count',
  removed:
    'was removed from the cluster (entry {index}) and stops. To bring it back: start it with --join and the client endpoint of a member',
  'join.waiting': 'cannot reach the cluster at {endpoints} yet: {reason}',
  'join.asking': 'asks the cluster to add it, as node {id}',
  'members.wrong':
    'a member is not where the cluster has written it down, and that cannot be corrected: {reason}. If that one is gone, remove it (raftmq remove ID); if not, give each an address of its own',
  'join.moved':
    'the cluster had another address of this node ({was}), and has been told where it is ({is})',
  'join.refused': 'is not added yet: {reason}',
  'join.added': 'is a learner of the cluster: it catches up, and votes when it has',
  'join.behind': 'catches up: has entry {last}, the cluster has committed {commit}',
  'join.promoted': 'has caught up, and votes',

  // links
  'peer.up': 'link to node {peer} is up',
  'peer.down': 'link to node {peer} is down',
  'request.failed':
    'rejected a request because of an internal error: {reason}. This is a bug in raftmq or in a custom state machine: please report it with the stack',
  'reply.undelivered': {
    by: 'reason',
    full: 'a client does not read its replies: dropped some',
    otherwise: 'a client left before its replies came',
  },
};

const LEADER_LOST: Variants = {
  by: 'why',
  term: 'follows nobody for now: term {term} has begun, and node {former} led the one before',
  silent:
    'did not hear its leader, node {former}, in time (term {term}), though it is connected: it is busy or stopped, or its disk is',
  paused:
    'did not hear its leader, node {former}, in time (term {term}): this process itself stood still for {pausedMs} ms',
  otherwise: 'has lost its leader, node {former} (term {term})',
};

export const LOG_EVENTS: readonly string[] = Object.keys(TEMPLATES);

const SUPPRESSED = ' ({suppressed} more like this were not shown)';

export type LogMessage = {
  readonly text: string;
  readonly rest: readonly (readonly [name: string, value: unknown])[];
};

export function formatLogMessage(event: string, fields: LogFields): LogMessage {
  const known = TEMPLATES[event] ?? event;
  const entry = typeof known === 'function' ? known(fields) : known;
  const isPlain = typeof entry === 'string';
  const template = isPlain ? entry : (entry[String(fields[entry.by])] ?? entry.otherwise);
  const usedFields = new Set(isPlain ? [] : [entry.by]);
  const suffix = fields['suppressed'] === undefined ? '' : SUPPRESSED;
  const text = (template + suffix).replace(/\{(\w+)\}/g, (_, name: string) => {
    usedFields.add(name);
    return formatLogValue(fields[name]);
  });
  const rest = Object.entries(fields).filter(
    ([name, value]) => !usedFields.has(name) && value !== undefined,
  );
  return { text, rest };
}

/** A value in a line of text: one from another machine must not command the terminal. */
export function formatLogValue(value: unknown): string {
  if (Array.isArray(value)) return value.map(formatLogValue).join(',');
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? 'nothing');
  return printable(text);
}
