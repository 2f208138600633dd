import type { ClusterInfo } from '../../../../lib/protocol/peer/handshake.ts';
import { replace } from '../inject.ts';

/** The smallest origin that is not a backup. The mutated module must not be imported here. */
const STARTED_EMPTY = 2 ** 32;

/** Bugs that let nodes of different origins form one cluster, or that stop a legitimate one. */
export const ORIGINS = {
  'empty-origin-matches-any-backup': replace(
    () => import('../../../../lib/server/peers/origin-check.ts'),
    {
      OriginCheck: (OriginCheck) =>
        class extends OriginCheck {
          override isMismatch(report: ClusterInfo, clusterId: number | null): boolean {
            const isEmpty = Math.max(this.origin ?? 0, report.origin ?? 0) >= STARTED_EMPTY;
            return !isEmpty && super.isMismatch(report, clusterId);
          }
        },
    },
  ),
  'different-backups-match': replace(() => import('../../../../lib/server/peers/origin-check.ts'), {
    OriginCheck: (OriginCheck) =>
      class extends OriginCheck {
        override isMismatch(report: ClusterInfo, clusterId: number | null): boolean {
          const origins = [this.origin, report.origin];
          const areBackups = origins.every((origin) => origin !== null && origin < STARTED_EMPTY);
          return !areBackups && super.isMismatch(report, clusterId);
        }
      },
  }),
  'initial-members-are-not-compared': replace(
    () => import('../../../../lib/server/peers/origin-check.ts'),
    {
      OriginCheck: (OriginCheck) =>
        class extends OriginCheck {
          override get origin(): number | null {
            return super.origin === null ? null : Math.min(super.origin, STARTED_EMPTY);
          }
        },
    },
  ),
  'restored-cluster-rejects-joining-node': replace(
    () => import('../../../../lib/server/peers/origin-check.ts'),
    {
      OriginCheck: (OriginCheck) =>
        class extends OriginCheck {
          override isMismatch(report: ClusterInfo, clusterId: number | null): boolean {
            const isRestored = (this.origin ?? STARTED_EMPTY) < STARTED_EMPTY;
            return (isRestored && report.origin === null) || super.isMismatch(report, clusterId);
          }
        },
    },
  ),
  'bootstrap-all-accepts-a-majority': replace(() => import('../../../../lib/raft/bootstrap.ts'), {
    checkBootstrap: (real, state, from, message) =>
      real(state, from, message) ||
      2 * (1 + (state.emptyPeers?.length ?? 0)) > state.configuration.voters.length,
  }),
  'bootstrap-all-blocks-votes-in-existing-cluster': replace(
    () => import('../../../../lib/raft/bootstrap.ts'),
    {
      checkBootstrap: (real, state, from, message) => {
        const isHandled = real(state, from, message);
        const isWaiting = state.emptyPeers !== null && state.log.last.index === 0;
        return isHandled && !(isWaiting && message.kind === 'PreVote');
      },
    },
  ),
};
