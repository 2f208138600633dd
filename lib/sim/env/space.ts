import { SpaceGauges } from '../../server/disk/gauges.ts';
import type { NodeSpace } from '../../server/disk/node-space.ts';
import type { Plan } from '../plan.ts';
import { derivePrng } from '../prng.ts';
import type { SimStorage } from './storage.ts';

const DISK_BYTES = 2 ** 40;

/**
 * Returns a node's view of its simulated disk, which reports no free space during the fault `full`.
 * Half of the runs with that fault get no view, so that writes also run into a full disk unannounced,
 * unless a scenario marks the fault with `isMeasured`.
 */
export function createSimSpace(plan: Plan, id: number, storage: SimStorage): NodeSpace | undefined {
  const action = plan.actions.find(({ fault }) => fault === 'full');
  if (!action) return undefined;
  if (!('isMeasured' in action || derivePrng(plan.seed, 'space').happens(0.5))) return undefined;
  return {
    gauges: new SpaceGauges(),
    quotaBytes: 0,
    volumeId: `disk ${id}`,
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
