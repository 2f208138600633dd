/** The names that the hosts and the harness share. A host reports to the harness through its log. */

export const QUEUE = 'host-jobs';
/** The acknowledgement of job N increments the key with this prefix and N. */
export const RESULT_PREFIX = 'results/';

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
  /** A `task` that began at `startedAt` has failed with `code` and `reason`, or has lost the lock. */
  | 'host.error';

/** Writes a log line of a host. Node.js writes to a pipe synchronously, so a block cannot delay it. */
export function logEvent(event: HostEvent, fields: object = {}): void {
  const level = event === 'host.failed' ? 'error' : 'info';
  console.error(JSON.stringify({ level, time: new Date(), event, pid: process.pid, ...fields }));
}
