import { performance } from 'node:perf_hooks';
import { parseArgs } from 'node:util';
import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { BOUNDS, type Bounds } from './bounds.ts';
import { explore, type SearchResult } from './explore.ts';
import { StateSpace } from './global-state.ts';

/**
 * `npm run explore`: every world of the shipped core within bounds, breadth first. Ends with 1 if a
 * rule of Raft is broken in one of them, and tells the shortest way there. `--disks '1 1,2,'` begins
 * with logs on the disks, as the terms of their entries.
 */

/** What may be counted on the command line, unless it is said, and at most. */
const NUMBERS: Readonly<Record<string, readonly [fallback: number, max: number]>> = {
  nodes: [BOUNDS.nodes, 5],
  terms: [BOUNDS.terms, 15],
  values: [BOUNDS.values, 15],
  crashes: [BOUNDS.crashes, 15],
  drops: [BOUNDS.drops, 15],
  duplicates: [BOUNDS.duplicates, 15],
  beats: [BOUNDS.beats, 15],
  resignations: [BOUNDS.resignations, 15],
  states: [1_000_000, 16_000_000],
  seconds: [60, 86_400],
};

const { values } = parseArgs({
  options: {
    ...Object.fromEntries(Object.keys(NUMBERS).map((name) => [name, { type: 'string' } as const])),
    disks: { type: 'string' },
    json: { type: 'boolean', default: false },
  },
});
const { states, seconds, ...counts } = Object.fromEntries(
  Object.keys(NUMBERS).map(parseNumberOption),
);
const { disks } = values;
if (disks !== undefined && !/^[\d ,]*$/.test(`${disks}`))
  throw new Error(
    `--disks takes terms with spaces between and a comma after a log, not '${disks}'`,
  );
const limits = { states: states ?? 0, seconds: seconds ?? 0 };
const recovered = disks === undefined ? {} : { disks: `${disks}`.split(',') };
const bounds = { ...BOUNDS, ...counts, ...recovered };

const space = new StateSpace(bounds);
const explored = explore(space, limits, () => performance.now() / 1000);
const { found } = explored;
const cpuSeconds = cpuUsedMs() / 1000;
if (values.json) console.log(JSON.stringify({ bounds, limits, ...explored, cpuSeconds }));
else console.log([...formatReport(bounds, explored), ...(found?.lines ?? [])].join('\n'));
if (found) process.exitCode = 1;

/** @throws {Error} that says what is wrong with an option. */
function parseNumberOption(name: string): readonly [string, number] {
  const [fallback, max] = NUMBERS[name] as readonly [number, number];
  const text = `${(values as Readonly<Record<string, unknown>>)[name] ?? fallback}`;
  const min = name === 'nodes' ? 1 : 0;
  if (!/^\d+$/.test(text) || Number(text) > max || Number(text) < min)
    throw new Error(`--${name} takes a whole number from ${min} to ${max}, not '${text}'`);
  return [name, Number(text)];
}

function formatReport(bounds: Bounds, explored: SearchResult): readonly string[] {
  const { transitions, depth, isExhausted } = explored;
  const part = isExhausted ? 'all there is within' : 'a part of all within';
  const count = (number: number): string => Math.round(number).toLocaleString('en');
  return [
    `bounds       ${JSON.stringify(bounds).replaceAll(/[{}"]/g, '').replaceAll(',', ' ')}`,
    `states       ${count(explored.states)} distinct worlds, ${explored.found ? 'when a rule broke' : part} these bounds`,
    `transitions  ${count(transitions)}, to a depth of ${depth} steps`,
    `core         ${count(space.turns)} distinct turns of ${count(space.nodeStates.all.length)} states of one server`,
    `speed        ${count(explored.states / cpuSeconds)} states a second of CPU time, ${cpuSeconds.toFixed(1)} s in all`,
  ];
}
