import { SpaceGauges } from '../../server/disk/gauges.ts';
import { measureDisk, type NodeSpace } from '../../server/disk/node-space.ts';
import type { Plan } from '../plan.ts';
import { derivePrng } from '../prng.ts';
import type { SimStorage } from './storage.ts';

const DISK_BYTES = 2 ** 40;

/**
 * Returns a node's view of its simulated disk. A disk without a size reports no free space during
 * the fault `full`. Half of the runs with that fault get no view, so that writes also run into a full
 * disk unannounced, unless a scenario marks the fault with `isMeasured`.
 */
export function createSimSpace(
  plan: Plan,
  id: number,
  storage: SimStorage,
  quotaBytes = 0,
): NodeSpace | undefined {
  const common = { gauges: new SpaceGauges(), quotaBytes, volumeId: `disk ${id}` };
  const volume = storage.sized?.volume;
  if (volume) {
    const { disk, snapshots } = storage;
    const measure = () => measureDisk(volume, disk.files, snapshots.files, storage.databaseBytes);
    return { ...common, measure };
  }
  const action = plan.actions.find(({ fault }) => fault === 'full');
  if (!action) return undefined;
  if (!('isMeasured' in action || derivePrng(plan.seed, 'space').happens(0.5))) return undefined;
  return {
    ...common,
    measure: () => ({
      free: storage.isFull ? 0 : DISK_BYTES,
      size: DISK_BYTES,
      isExhausted: false,
      log: 0,
      oldLog: 0,
      database: 0,
      snapshots: 0,
      newestSnapshot: 0,
    }),
  };
}
