import type { ClusterInfo } from '../../../../lib/protocol/peer/handshake.ts';
import type { Message } from '../../../../lib/raft/message.ts';
import type { RaftStatus } from '../../../../lib/raft/state/status.ts';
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
  'bootstrap-all-accepts-a-majority': replace(
    () => import('../../../../lib/server/peers/bootstrap-gate.ts'),
    {
      BootstrapGate: (BootstrapGate) =>
        class extends BootstrapGate {
          override findAwaited(status: RaftStatus): readonly number[] {
            const awaited = super.findAwaited(status);
            return awaited.length * 2 < status.configuration.voters.length ? [] : awaited;
          }
        },
    },
  ),
  'bootstrap-all-blocks-votes-in-existing-cluster': replace(
    () => import('../../../../lib/server/peers/bootstrap-gate.ts'),
    {
      BootstrapGate: (BootstrapGate) =>
        class extends BootstrapGate {
          override admit(from: number, message: Message, status: RaftStatus): boolean {
            const isAdmitted = super.admit(from, message, status);
            const isWaiting = this.findAwaited(status).length > 0;
            return isAdmitted && !(isWaiting && message.kind === 'PreVote');
          }
        },
    },
  ),
};
