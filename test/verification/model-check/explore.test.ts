import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { runLength } from '../../support/run-length.ts';
import { BOUNDS, type Bounds } from './bounds.ts';
import { explore } from './explore.ts';
import { keyOf, StateSpace } from './global-state.ts';
import { freeze, thaw } from './node-state.ts';

const MINIMAL_BOUNDS: Bounds = { ...BOUNDS, terms: 1, values: 0, crashes: 0 };
const LIMITS = { states: 1_000_000, seconds: 60 };
const stoppedClock = (): number => 0;

/**
 * Bounds that are explored exhaustively, with the highest commit index that each can reach. The
 * smallest come first, because a short run explores only those.
 */
const EXHAUSTIVE_CASES: readonly (readonly [string, Partial<Bounds>, committed: number])[] = [
  ['a single node', { nodes: 1, terms: 2, values: 2, crashes: 2 }, 4],
  ['two nodes, two terms and one crash per node', { nodes: 2, terms: 2, crashes: 1 }, 2],
  ['two values in flight together', { nodes: 2, values: 2, duplicates: 1, drops: 1 }, 3],
  ['one proposed value', { values: 1 }, 2],
  ['one election and one crash per node', { crashes: 1 }, 1],
  ['a heartbeat, a lost message and a step-down', { heartbeats: 1, drops: 1, resignations: 1 }, 1],
  ['a full disk across two terms', { nodes: 2, terms: 2, values: 1, fills: 1, resignations: 1 }, 3],
  ['a duplicated message', { duplicates: 1 }, 1],
];

for (const [name, overrides, committed] of EXHAUSTIVE_CASES.slice(0, runLength(3, Infinity))) {
  test(`the model checker finds no safety violation with ${name}`, (t) => {
    const space = new StateSpace({ ...MINIMAL_BOUNDS, ...overrides });
    const { found, isExhausted, states } = explore(space, LIMITS, stoppedClock);
    t.is(found, null);
    t.true(isExhausted, `${states} states`);
    const maxLength = (field: 'committed' | 'leaders'): number =>
      Math.max(...space.histories.all.map((history) => history[field].length));
    t.is(maxLength('committed'), committed, 'the highest possible commit index is reached');
    t.is(maxLength('leaders'), overrides.terms ?? 1, 'the last term has a leader');
  });
}

test('thawing and freezing a node state gives the same state', (t) => {
  const space = new StateSpace({ ...MINIMAL_BOUNDS, nodes: 2, terms: 2, values: 1, crashes: 1 });
  explore(space, { ...LIMITS, states: runLength(5000, 20_000) }, stoppedClock);
  const { all } = space.nodeStates;
  t.true(all.length > 100);
  const refrozen = all.map((nodeState) => freeze(thaw(nodeState, space.configuration), nodeState));
  t.deepEqual(refrozen.map(keyOf), all.map(keyOf));
});

test('the search stops at its time limit and reports that it is incomplete', (t) => {
  let seconds = 0;
  const clock = (): number => {
    seconds += 1;
    return seconds;
  };
  const explored = explore(new StateSpace(BOUNDS), { ...LIMITS, seconds: 3 }, clock);
  t.false(explored.isExhausted);
  t.true(explored.states > 1000 && explored.states < LIMITS.states);
});

test('the model checker command prints a report and rejects invalid options', async (t) => {
  const main = fileURLToPath(new URL('./main.js', import.meta.url));
  const run = (...options: readonly string[]) =>
    promisify(execFile)(process.execPath, [main, ...options]);
  const { stdout } = await run('--nodes', '2', '--terms', '1', '--values', '0');
  t.regex(stdout, /distinct states, exhaustive within these bounds/);
  await t.throwsAsync(run('--nodes', '0'), { message: /from 1 to 5/ });
});
