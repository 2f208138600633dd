import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Prng } from '../../../../lib/sim/prng.ts';
import type { Fault, Soak } from '../context.ts';

const PRESET = fileURLToPath(new URL('../presets/small-disks.js', import.meta.url));
/** In namespaces of its own, the preset can mount without root, and leaves no mount behind. */
const UNSHARE = ['--user', '--map-root-user', '--mount'];

async function runPreset({ binary }: Soak, random: Prng): Promise<string> {
  const probe = spawnSync('unshare', [...UNSHARE, 'mount', '-t', 'tmpfs', 'none', tmpdir()]);
  if (probe.status !== 0) return `skipped, because "unshare ${UNSHARE.join(' ')}" is not allowed`;
  const seed = Math.floor(random.between(0, 1_000_000));
  const flags = ['--seed', `${seed}`, '--build', join(dirname(binary), '../../..')];
  const child = spawn('unshare', [...UNSHARE, process.execPath, PRESET, ...flags]);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  const stop = (): boolean => child.kill('SIGTERM');
  process.once('exit', stop);
  const [code] = await once(child, 'close').finally(() => process.off('exit', stop));
  assert.ok(code === 0, `the cluster on small disks failed with seed ${seed}:\n${output}`);
  return `a cluster of its own passed with seed ${seed}`;
}

export const faults: readonly Fault[] = [
  {
    name: 'voters on small disks',
    lane: 'members',
    isExclusive: true,
    hasOwnCluster: true,
    inject: runPreset,
  },
];
