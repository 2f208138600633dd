/** The files at the top of a node's directory that clients read too, without loading its storage. */
export const IDENTITY_FILE = 'identity.json';
export const LOCK_FILE = 'lock';
/** It holds JSON, but with that extension nodemon would restart an application at every start. */
export const ENDPOINTS_FILE = 'endpoints';

/** Returns true if `name` can be that of a node's directory. */
export function isNodeId(name: string): boolean {
  return /^[1-9]\d{0,14}$/.test(name);
}
