import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { canIsolate, isolate } from '../../conditions/packet-network.ts';
import type { Fault, Soak } from '../context.ts';

const PRESET = fileURLToPath(new URL('../presets/slow-network.js', import.meta.url));

/** The proxy between the other nodes cannot lose packets, so this fault has a cluster of its own. */
async function runPreset({ binary }: Soak, random: Prng): Promise<string> {
  if (!canIsolate()) return 'skipped, because network namespaces or /dev/net/tun are not available';
  const seed = random.integer(1, 1_000_000);
  const [program, ...args] = isolate([process.execPath, PRESET, binary]);
  const env = { ...process.env, TMPDIR: '/dev/shm', TEST_SEED: `${seed}` };
  await promisify(execFile)(program, args, { env });
  return `a cluster of its own passed with seed ${seed}`;
}

export const faults: readonly Fault[] = [
  {
    name: 'slow leader on lossy links',
    lane: 'links',
    isExclusive: true,
    hasOwnCluster: true,
    // On saturated cores, every node would be slow, and any election would pass for a hand-over.
    inject: (soak, random) => soak.load.hold(() => runPreset(soak, random)),
  },
];
