import { parseArgs } from 'node:util';
import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { DETECTORS } from './detector.ts';
import type { Finding } from './finding.ts';
import { isReached } from './registry.ts';

/**
 * The result of this program, which runs one detector, usually with a mutation injected:
 *
 *     node dist/test/verification/mutation/run-detector.js sim --seconds 30 --first-seed 1
 *
 * The first line of the output is `started`, and the last one is the result as JSON.
 */
export type DetectorResult = {
  readonly finding: Finding | null;
  /** False if the detector never executed the mutated code. */
  readonly isReached: boolean;
  /** The CPU time of the whole process. */
  readonly cpuMs: number;
};

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '30' },
    seeds: { type: 'string', default: 'Infinity' },
    'first-seed': { type: 'string', default: '1' },
  },
});
const [name = ''] = positionals;
const load = DETECTORS[name];
if (!load)
  throw new Error(`unknown detector ${name}; use one of ${Object.keys(DETECTORS).join(', ')}`);

console.log('started');
const finding = await runDetector();
const result: DetectorResult = { finding, isReached: isReached(), cpuMs: Math.round(cpuUsedMs()) };
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0));

/** Runs the detector. An unexpected exception also kills the mutant. */
async function runDetector(): Promise<Finding | null> {
  try {
    const detect = await load?.();
    const [seeds, seconds] = [Number(values.seeds), Number(values.seconds)];
    return (await detect?.({ firstSeed: Number(values['first-seed']), seeds, seconds })) ?? null;
  } catch (error) {
    return { kind: 'crash', rule: String(error) };
  }
}
