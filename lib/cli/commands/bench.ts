import { join } from 'node:path';
import { makeClusterKeys } from '../../keys/edit-keys.ts';
import type { Arguments } from '../arguments.ts';
import { type Frame, withFrame } from '../bench/harness.ts';
import { compareByTurns, type Side } from '../bench/interleaved.ts';
import { hasFailed, measure } from '../bench/measure.ts';
import { type BenchOptions, readBenchOptions, type Variant } from '../bench/options.ts';

/**
 * `raftmq bench`: starts a cluster of its own on loopback, with its data on this disk and every write
 * synced, puts load on it from another process, and prints how fast it was.
 *
 * @returns 0, or 1 if anything went wrong, be it a single request.
 * @throws {ConfigError} if an option cannot be used, or the data would not be on a disk.
 */
export function run(given: Arguments): Promise<number> {
  return withFrame(readBenchOptions(given), bench);
}

export async function bench(frame: Frame): Promise<boolean> {
  const { options } = frame;
  frame.introduce(headline(options));
  if (options.compared !== null) {
    const [first, second] = options.compared.sides;
    await compareByTurns(frame, [await startSide(frame, first), await startSide(frame, second)]);
    return true;
  }
  const levels = await measure(frame, await frame.start('data'));
  return !levels.some(hasFailed);
}

async function startSide(frame: Frame, { name, runtime, keys, curve }: Variant): Promise<Side> {
  const settings: Record<string, string> = {};
  if (runtime !== undefined) settings['runtime'] = runtime;
  if (curve) {
    const made = join(frame.directory, 'keys');
    makeClusterKeys(made, 'cluster');
    settings['access.keys'] = made;
  }
  const cluster = await frame.start(name, { settings });
  return { name, cluster, library: frame.options.library, keys };
}

function headline({ op, nodes, size, keys, seconds, compared }: BenchOptions): string {
  const counts = compared?.sides.map((side) => side.keys ?? keys) ?? [keys];
  const shown = [...new Set(counts)].map((count) => count.toLocaleString('en')).join(' or ');
  const values = `values of ${size} bytes, ${shown} keys`;
  return `${op}: ${nodes} nodes and the load on this machine, ${values}, every write synced, ${seconds} s a level`;
}
