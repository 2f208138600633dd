import type { Measurement } from '../../../../lib/server/space/reclaimer.ts';
import type { Disk } from '../../../../lib/storage/fs/disk.ts';
import { RESERVE_FILE } from '../../../../lib/storage/wal/segment.ts';
import { replace } from '../inject.ts';

/** Bugs in the protection of a node's disk. */
export const SPACE = {
  'follower-stores-entries-until-its-disk-is-full': replace(
    () => import('../../../../lib/raft/log-room.ts'),
    {
      holdEntries: () => false,
    },
  ),
  'stuck-follower-gets-no-smaller-snapshot': replace(
    () => import('../../../../lib/server/space/reclaimer.ts'),
    {
      Reclaimer: (Real) =>
        class extends Real {
          override onMeasured(measurement: Measurement): void {
            super.onMeasured({ ...measurement, follower: null });
          }
        },
    },
  ),
  'snapshot-stays-larger-than-the-database-file': replace(
    () => import('../../../../lib/server/space/reclaimer.ts'),
    {
      Reclaimer: (Real) =>
        class extends Real {
          override onMeasured(measurement: Measurement): void {
            super.onMeasured({ ...measurement, disk: { ...measurement.disk, newestSnapshot: 0 } });
          }
        },
    },
  ),
  'quorum-may-depend-on-a-follower-that-is-behind': replace(
    () => import('../../../../lib/raft/membership/catch-up.ts'),
    { isBehind: () => false },
  ),
  'log-is-kept-for-a-follower-without-limit': replace(
    () => import('../../../../lib/server/snapshots/retention.ts'),
    { computeRetention: (real, ...args) => ({ ...real(...args), limitIndex: 0 }) },
  ),
  'new-member-replays-a-long-log': replace(
    () => import('../../../../lib/server/snapshots/refresh.ts'),
    { refreshSnapshot: () => null },
  ),
  'reserve-is-freed-instead-of-reused': replace(
    () => import('../../../../lib/storage/wal/reserve.ts'),
    {
      Reserve: (Real) =>
        class extends Real {
          readonly #disk: Disk;
          constructor(...args: ConstructorParameters<typeof Real>) {
            super(...args);
            this.#disk = args[0];
          }
          override async take(): Promise<null> {
            await this.#disk.remove(RESERVE_FILE).catch(() => {});
            return null;
          }
        },
    },
  ),
  'full-disk-rejects-deletes': replace(() => import('../../../../lib/kv/space/growth.ts'), {
    mayGrowDatabase: () => true,
  }),
};
