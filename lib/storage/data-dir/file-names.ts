/** The files at the top of a node's directory that clients read too, without loading its storage. */
export const IDENTITY_FILE = 'identity.json';
export const LOCK_FILE = 'lock';
/** It holds JSON, but with that extension nodemon would restart an application at every start. */
export const ENDPOINTS_FILE = 'endpoints';
/** The options with which `startNode` last ran the node, also as JSON. */
export const OPTIONS_FILE = 'options';
/** An empty file, which is locked by the caller that will run a shared node next. */
export const HANDOVER_FILE = 'handover';
/** An empty file, on which every caller that gave keys to a shared node holds a shared lock. */
export const KEYS_REQUIRED_FILE = 'keys-required';
/** An empty file, which the holder of a shared node locks when it is about to stop. */
export const LEAVING_FILE = 'leaving';
/** An empty file, on which the callers that such a holder waits for hold a shared lock. */
export const WAITING_FILE = 'waiting';
/** Begins the name of a file that lists the leases of one process's workers, and is locked by that process. */
export const WORKERS_PREFIX = 'workers-';
/** The key that an embedded node without `members` generates. */
export const OWN_KEY_FILE = 'cluster.key_secret';
/** The other members on the node's file system, as JSON. */
export const NEIGHBORS_FILE = 'neighbors';

/** Returns true if `name` can be that of a node's directory. */
export function isNodeId(name: string): boolean {
  return /^[1-9]\d{0,14}$/.test(name);
}
