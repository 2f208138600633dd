/**
 * The faults that the simulator can inject, each with its description. `corrupt`, `deaf`, `firewall`,
 * `older`, `reconfigure`, `relic`, `rot`, `slowLink`, `stranger`, `twin` and `wipe` test only raftmq
 * itself, so they do not occur in the test of a state machine.
 */
export const FAULTS = {
  drop: 'a peer message is lost',
  duplicate: 'a Raft message is delivered twice',
  late: 'a peer message is delayed by up to several election timeouts, even across restarts',
  beats: 'a subscriber misses a heartbeat or an event',
  deaf: 'one node never receives the heartbeats of another',
  corrupt: 'bits are flipped in a message',
  stranger: 'a node receives invalid messages: garbage, oversized, or for another cluster or node',
  reset: 'a connection is reset, and its in-flight messages are lost',
  resetAll: 'all connections between a node and its peers are reset, several times in a row',
  cut: 'the network is partitioned in both directions',
  commitCut:
    'a leader is partitioned as it commits a write, before its followers learn of the commit',
  oneWay: 'the network is partitioned in one direction',
  partial: 'the network is partially partitioned: some links fail while others work',
  firewall: 'only the connections that a node dials, or only those that it accepts, are blocked',
  clog: 'all links of a node become very slow',
  slowLink: 'links to peers or clients have a high latency or a low bandwidth for a long time',
  clientCut: 'clients cannot reach a node, or do not receive its replies',
  kill: 'a process is killed; the page cache survives',
  boundary: 'a process crashes just before a randomly chosen disk operation',
  power: 'a host loses power; each unsynced sector is independently kept, lost or torn',
  blackout: 'all hosts lose power at the same time',
  leave: 'a process shuts down gracefully',
  transfer: 'a client requests a leadership transfer',
  pause: 'a process is paused',
  slowNode: 'an event loop is blocked again and again for a long time',
  drift: 'clocks run at different rates',
  jump: 'a clock jumps forward',
  stall: 'a disk stalls',
  slowDisk: 'the syncs and reads of one disk or all are slow for a long time',
  ioError: 'a disk operation fails',
  lie: 'an fsync fails, and the page cache keeps data that never reaches the disk',
  full: 'a disk has no space for new files',
  rot: 'a random bit of a file is flipped',
  wipe: 'a node loses its disk and restarts with the same ID; its peers must reject it',
  upgrade: 'a node is restarted with a different version',
  reconfigure: 'an operator demotes and promotes nodes',
  join: 'a node with an empty disk is added, and becomes a voter once it has caught up',
  remove: 'an operator removes an added node, which is notified and shuts down',
  twin: "a second process starts with a copy of a node's data; its peers must reject it",
  older: 'a disk is rolled back to an earlier state; the leader must detect the missing entries',
  relic: 'a node has data from another cluster: an earlier one, a backup, or a second bootstrap',
} as const satisfies Record<string, string>;

export type Fault = keyof typeof FAULTS;

export const FAULT_NAMES = Object.keys(FAULTS) as readonly Fault[];

/** Returns a counter, initially zero, for each key of `table`. */
export function createCounters<Name extends string>(table: Readonly<Record<Name, unknown>>) {
  return Object.fromEntries(Object.keys(table).map((name) => [name, 0])) as Record<Name, number>;
}
