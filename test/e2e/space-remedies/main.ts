/** `npm run check -- space` fills real disks and follows the advice of the errors. It exits with 1 on a failure. */
import { parseScriptArgs } from '../../support/script-arguments.ts';
import { createPlan } from './plan.ts';
import { compileOlder, mainOf, runTrial } from './run.ts';

const { values } = parseScriptArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '100' },
    build: { type: 'string' },
    from: { type: 'string' },
  },
});
const [firstSeed, seeds] = [parseCount('seed'), parseCount('seeds')];
let older = values.from && mainOf(values.from);
const builds = {
  current: values.build && mainOf(values.build),
  getOlder: (): string => (older ??= compileOlder()),
};
const failed: number[] = [];

for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) {
  const plan = createPlan(seed);
  try {
    console.log(`seed ${seed} passed: ${plan.cause}; ${await runTrial(plan, builds)}`);
  } catch (error) {
    console.log(`seed ${seed} failed: ${plan.cause}; ${(error as Error).message}`);
    failed.push(seed);
  }
}
console.log(`${seeds - failed.length} of ${seeds} seeds passed`);
for (const seed of failed)
  console.log(`to repeat: npm run check -- space --seed ${seed} --seeds 1`);
if (failed.length > 0) process.exitCode = 1;

function parseCount(name: 'seed' | 'seeds'): number {
  if (/^[1-9]\d{0,8}$/.test(values[name])) return Number(values[name]);
  throw new Error(`--${name} must be an integer from 1 to 999999999, got '${values[name]}'`);
}
