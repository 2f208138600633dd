import type { RaftStatus } from '../../raft/state/status.ts';

/**
 * Observers detect a membership change by the identity of `status.configurations`, which is lost
 * when a status is posted to another thread. The sender therefore numbers the configurations, and
 * the receiver reuses its objects while the number stays the same.
 */

/** Returns a stateful function that gives the number to send with each status. */
export function createConfigurationsCounter(): (status: RaftStatus) => number {
  let latest: RaftStatus['configurations'] | null = null;
  let id = 0;
  return ({ configurations }) => {
    if (configurations !== latest) id += 1;
    latest = configurations;
    return id;
  };
}

/** Returns a stateful function that restores the identity of unchanged configurations. */
export function createStatusRestorer(): (status: RaftStatus, id: number) => RaftStatus {
  let first: { readonly id: number; readonly status: RaftStatus } | null = null;
  return (status, id) => {
    if (first?.id !== id) first = { id, status };
    const { configuration, configurations } = first.status;
    return { ...status, configuration, configurations };
  };
}
