import type { Status } from '../common/operations.ts';

/** The checks of `/readyz`. A full disk is not among them, because such a node still serves. */
export const SERVING_CHECKS: readonly string[] = [
  'stop',
  'member',
  'leader',
  'cluster',
  'database',
  'thread',
  'disk',
];

/**
 * Returns whether a node is ready for requests, by its own account. A slow leader counts as ready: other
 * nodes would only forward to it, and it steps down if it is stuck, unless its thread hangs.
 */
export function isReady(status: Status): boolean {
  if (status.leader === status.node) return !failsCheck(status, 'thread');
  return status.leader !== null && !SERVING_CHECKS.some((name) => failsCheck(status, name));
}

export function failsCheck({ node: id, health }: Status, name: string): boolean {
  return health?.problems.some(({ node, check }) => node === id && check === name) === true;
}
