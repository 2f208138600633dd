/**
 * The columns that the rows of the table of operations share (see `OperationSpec`). A column is
 * filled in here only if the value is safe for any operation. Each row must state the others.
 */

const COMMON = {
  isRepeatable: false,
  usesReserve: false,
  canWait: false,
  prefersQuorum: false,
} as const;

/** A write is not idempotent by default: sending it twice applies it twice. */
export const WRITE = {
  ...COMMON,
  kind: 'write',
  role: 'write',
  isIdempotent: false,
  acceptsQuorum: false,
  needsClusterId: true,
} as const;

export const READ = {
  ...COMMON,
  kind: 'read',
  role: 'read',
  isIdempotent: true,
  mayGrow: false,
  renewsTtl: false,
} as const;

/** A read that the leader confirms itself, and whose arguments mean the same in every cluster. */
export const PLAIN_READ = { ...READ, acceptsQuorum: false, needsClusterId: false } as const;
