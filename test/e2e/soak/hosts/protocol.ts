/** The names that the hosts and the harness share. A host reports to the harness through its log. */

export const QUEUE = 'host-jobs';
/** The acknowledgement of job N increments the key with this prefix and N. */
export const RESULT_PREFIX = 'results/';

/** Each process of a shared node increments the key with this prefix and "PID/RUN". */
export const WRITE_PREFIX = 'writes/';
/** The number of processes of each host that shares its node. */
export const SHARED_HOSTS: ReadonlyMap<number, number> = new Map([
  [2, 2],
  [3, 3],
]);

export type HostEvent =
  /** The host has started the process `nodePid` for its node. */
  | 'host.forked'
  /** The node has caught up, and the host has started its work. */
  | 'host.ready'
  /** `startNode` or `closed` has rejected with `error` and `reason`. The host starts the node again. */
  | 'host.failed'
  /** The host is about to block its event loop for `ms`. */
  | 'host.blocking'
  /** The host has logged the events that its node sent during the block. */
  | 'host.resumed'
  /** The host has started delivery `attempt` of job `number`. */
  | 'host.job'
  /** The host has written under the protection of the lock, and held it until its release. */
  | 'host.locked'
  /** An increment of `key` that began at `startedAt` has returned `count`. */
  | 'host.wrote'
  /** An increment of `key` has failed with `code` and `reason`, which no fault explains. */
  | 'host.write-failed'
  /** A `task` that began at `startedAt` has failed with `code` and `reason`, or has lost the lock. */
  | 'host.error';

/** Writes a log line of a host. Node.js writes to a pipe synchronously, so a block cannot delay it. */
export function logEvent(event: HostEvent, fields: object = {}): void {
  const level = event === 'host.failed' || event === 'host.write-failed' ? 'error' : 'info';
  console.error(JSON.stringify({ level, time: new Date(), event, pid: process.pid, ...fields }));
}
