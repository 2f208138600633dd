/** `npm run check -- steps` runs the bare Raft core with random inputs, and exits with 1 on a violation. */

import type { Input } from '../../../lib/raft/input.ts';
import { formatEnvelope } from '../../scenarios/format.ts';
import { parseScriptArgs } from '../../support/script-arguments.ts';
import type { StepNode } from './cluster.ts';
import { runRandomSteps } from './run.ts';

const { values } = parseScriptArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1000' },
    trace: { type: 'boolean', default: false },
  },
});
const [firstSeed, seeds] = [parseCount('seed'), parseCount('seeds')];
let turns = 0;

for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) {
  const violation = runRandomSteps(seed, onTurn);
  if (!violation) continue;
  console.log(`seed ${seed} failed: ${violation.message}`);
  console.log(`to see every turn: npm run check -- steps --seed ${seed} --seeds 1 --trace`);
  process.exitCode = 1;
  break;
}
if (!process.exitCode) console.log(`${seeds} seeds with ${turns} turns had no violation`);

function onTurn(node: StepNode, inputs: readonly Input[]): void {
  turns += 1;
  if (!values.trace) return;
  console.log(`${node.now} ms: ${node}`);
  for (const input of inputs) console.log(`  ${formatInput(node, input)}`);
}

function formatInput({ id: to }: StepNode, input: Input): string {
  if (input.kind === 'Received') return formatEnvelope({ ...input, to });
  return JSON.stringify(input, (_, value) => (value?.type === 'Buffer' ? undefined : value));
}

function parseCount(name: 'seed' | 'seeds'): number {
  if (/^[1-9]\d{0,8}$/.test(values[name])) return Number(values[name]);
  throw new Error(`--${name} must be an integer from 1 to 999999999, got '${values[name]}'`);
}
