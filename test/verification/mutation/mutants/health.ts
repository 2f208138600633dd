import { patch, replace } from '../inject.ts';

/** Bugs that make the health signals overrate or underrate a member. */
export const HEALTH = {
  'connected-follower-counts-as-spare': replace(
    () => import('../../../../lib/server/health/condition.ts'),
    {
      deriveCondition: (real, facts) =>
        facts.replication?.isReachable === false ? real(facts) : [],
    },
  ),
  'failures-tolerated-counts-every-voter': replace(
    () => import('../../../../lib/server/health/spares.ts'),
    { countFailuresTolerated: (real, configuration) => real(configuration, () => true) },
  ),
  'safe-to-stop-ignores-connections': replace(
    () => import('../../../../lib/server/health/spares.ts'),
    {
      findRiskOfStopping: (real, stopped, voters) =>
        real(
          stopped,
          voters.map((voter) => patch(voter, { silent: [] })),
        ),
    },
  ),
  'follower-never-withdraws-its-problem': replace(
    () => import('../../../../lib/server/health/reports.ts'),
    {
      SpareReports: (Real) =>
        class extends Real {
          override update(leader: number): void {
            super.update(leader, false);
          }
        },
    },
  ),
};
