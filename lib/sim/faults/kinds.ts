/** Everything that goes wrong in a simulated cluster, by class. */
export const FAULTS = {
  drop: 'mail that is lost',
  duplicate: 'mail of the core that arrives twice',
  late: 'mail that comes up to several elections later, whoever has ended or begun meanwhile',
  beats: 'beats that a subscriber does not get',
  deaf: 'a subscription to beats that never works',
  corrupt: 'frames with flipped bits',
  stranger:
    'frames that are no mail, or not ours: garbage, oversized, another cluster, another node',
  reset: 'a connection that breaks and takes with it what is under way',
  cut: 'a partition in both directions',
  commitCut:
    'a leader that is partitioned as it commits a write, before its followers learn of the commit',
  oneWay: 'a partition in one direction',
  partial: 'links that are gone while others between the same sides work',
  clog: 'a server whose links are very slow',
  clientCut: 'clients that do not reach a server, or do not get its replies',
  kill: 'a process that ends at once; the page cache survives it',
  boundary: 'a process that ends right before one operation of its disk, wherever that is',
  power: 'a machine that loses power: unsynced sectors are kept, lost or torn, each by itself',
  blackout: 'all machines lose power at once',
  leave: 'a process that is asked to stop, and stops in order',
  transfer: 'a client that wants another leader',
  pause: 'a process that does not run for a while',
  drift: 'clocks that run at different rates',
  jump: 'a clock that jumps ahead',
  stall: 'a disk that takes far too long',
  ioError: 'an operation of the disk that fails',
  lie: 'a sync that fails, after which the page cache shows what the disk does not hold',
  full: 'a disk without room for new files',
  rot: 'a bit of a file that flips, at any place',
  wipe: 'a server that loses its disk and comes back under its id: the others must not take it',
  upgrade: 'a process that is stopped, and comes back as a program of another version',
  reconfigure: 'an operator who takes votes away from servers and gives them back',
  join: 'a new server with an empty disk that is added to the cluster, and votes once it has caught up',
  remove: 'an operator who removes such a server for good: it is told, and stops',
  twin: 'a second process with a copy of the data of a server: the others must not take it',
  older: 'a disk that returns to an older state: the leader must find out what it lacks',
  relic: 'a server that comes back with its data of before, after its cluster was founded anew',
} as const satisfies Record<string, string>;

export type Fault = keyof typeof FAULTS;

export const FAULT_NAMES = Object.keys(FAULTS) as readonly Fault[];

/** Counts what a table names, from zero. */
export function createCounters<Name extends string>(table: Readonly<Record<Name, unknown>>) {
  return Object.fromEntries(Object.keys(table).map((name) => [name, 0])) as Record<Name, number>;
}
