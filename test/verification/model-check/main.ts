import { performance } from 'node:perf_hooks';
import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { parseScriptArgs } from '../../support/script-arguments.ts';
import { BOUNDS, type Bounds } from './bounds.ts';
import { explore, type SearchResult } from './explore.ts';
import { StateSpace } from './global-state.ts';

/**
 * `npm run check -- model` model-checks the Raft core by visiting every state within the given bounds. If
 * a safety property is violated, it prints a shortest counterexample and exits with code 1.
 * `--disks '1 1,2,'` sets the initial logs, as the terms of their entries.
 */

/** The numeric options, each with its default and maximum value. */
const NUMERIC_OPTIONS: Readonly<Record<string, readonly [fallback: number, max: number]>> = {
  nodes: [BOUNDS.nodes, 5],
  terms: [BOUNDS.terms, 15],
  values: [BOUNDS.values, 15],
  crashes: [BOUNDS.crashes, 15],
  drops: [BOUNDS.drops, 15],
  duplicates: [BOUNDS.duplicates, 15],
  heartbeats: [BOUNDS.heartbeats, 15],
  resignations: [BOUNDS.resignations, 15],
  fills: [BOUNDS.fills, 15],
  states: [1_000_000, 16_000_000],
  seconds: [60, 86_400],
};

const { values } = parseScriptArgs({
  options: {
    ...Object.fromEntries(
      Object.keys(NUMERIC_OPTIONS).map((name) => [name, { type: 'string' } as const]),
    ),
    disks: { type: 'string' },
    json: { type: 'boolean', default: false },
  },
});
const { states, seconds, ...counts } = Object.fromEntries(
  Object.keys(NUMERIC_OPTIONS).map(parseNumberOption),
);
const { disks } = values;
if (disks !== undefined && !/^[\d ,]*$/.test(`${disks}`))
  throw new Error(`--disks must be comma-separated logs of space-separated terms, got '${disks}'`);
const limits = { states: states ?? 0, seconds: seconds ?? 0 };
const initialLogs = disks === undefined ? {} : { disks: `${disks}`.split(',') };
const bounds = { ...BOUNDS, ...counts, ...initialLogs };

const space = new StateSpace(bounds);
const explored = explore(space, limits, () => performance.now() / 1000);
const { found } = explored;
const cpuSeconds = cpuUsedMs() / 1000;
if (values.json) console.log(JSON.stringify({ bounds, limits, ...explored, cpuSeconds }));
else console.log([...formatReport(bounds, explored), ...(found?.lines ?? [])].join('\n'));
if (found) process.exitCode = 1;

/** @throws {Error} If the value of the option is invalid. */
function parseNumberOption(name: string): readonly [string, number] {
  const [fallback, max] = NUMERIC_OPTIONS[name] as readonly [number, number];
  const text = `${(values as Readonly<Record<string, unknown>>)[name] ?? fallback}`;
  const min = name === 'nodes' ? 1 : 0;
  if (!/^\d+$/.test(text) || Number(text) > max || Number(text) < min)
    throw new Error(`--${name} must be an integer from ${min} to ${max}, got '${text}'`);
  return [name, Number(text)];
}

function formatReport(bounds: Bounds, explored: SearchResult): readonly string[] {
  const { transitions, depth, isExhausted } = explored;
  const coverage = isExhausted ? 'exhaustive within' : 'incomplete within';
  const formatCount = (number: number): string => Math.round(number).toLocaleString('en');
  return [
    `bounds       ${JSON.stringify(bounds).replaceAll(/[{}"]/g, '').replaceAll(',', ' ')}`,
    `states       ${formatCount(explored.states)} distinct states, ${explored.found ? 'violation found within' : coverage} these bounds`,
    `transitions  ${formatCount(transitions)}, to a depth of ${depth} steps`,
    `core         ${formatCount(space.turns)} distinct turns from ${formatCount(space.nodeStates.all.length)} node states`,
    `speed        ${formatCount(explored.states / cpuSeconds)} states per CPU second, ${cpuSeconds.toFixed(1)} s in total`,
  ];
}
