import type { NodeId } from '../raft/types.ts';

/** A failed health check of a member. docs/operating.md#health lists the checks. */
export type Problem = {
  readonly node: NodeId;
  /** A newer release may report checks that this one does not know. */
  readonly check: string;
  /** Why the check failed, without a final period. */
  readonly message: string;
};

/** The field `health` of the `status` reply and of a dashboard report. */
export type HealthReport = {
  /** The node's own problems. A leader adds those that it observes in the other members. */
  readonly problems: readonly Problem[];
  /** How many more voters can fail without affecting writes. Only a leader reports it. */
  readonly failuresTolerated?: number;
};

/**
 * Returns the problems of a member. Its own account is more precise, so the leader's observations
 * are added only for the checks that the member does not report itself.
 */
export function listProblems(
  id: NodeId,
  own: HealthReport | undefined,
  leader: HealthReport | undefined,
): readonly Problem[] {
  const problems = [...(own?.problems ?? []), ...(leader?.problems ?? [])];
  return problems
    .filter(({ node }) => node === id)
    .filter(({ check }, i, all) => all.findIndex((other) => other.check === check) === i);
}
