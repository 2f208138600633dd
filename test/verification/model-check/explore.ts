import { formatFields, formatState } from '../../../lib/diagnostics/format.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import type { GlobalState, StateSpace } from './global-state.ts';
import { thaw } from './node-state.ts';
import type { NodeAction } from './node-transitions.ts';

/** Exploration ends after so many worlds, or so many seconds, whichever comes first. */
export type SearchLimits = { readonly states: number; readonly seconds: number };

/** What was explored. */
export type SearchResult = {
  /** Distinct worlds. */
  readonly states: number;
  /** Steps that led from one world to another, known or not. */
  readonly transitions: number;
  /** Steps of the longest of all shortest ways to a world. */
  readonly depth: number;
  /** True if there is nothing more within the bounds. */
  readonly isExhausted: boolean;
  readonly found: Counterexample | null;
};

/** A rule that does not hold, and the shortest way there, two lines a step. */
export type Counterexample = {
  readonly kind: 'invariant' | 'error';
  readonly rule: string;
  readonly lines: readonly string[];
};

/** Worlds between two looks at the clock. */
const CLOCK_CHECK_INTERVAL = 1024;

/**
 * Looks at every world within the bounds, breadth first, so that what is found is found by a shortest way.
 *
 * @param clock seconds; only ever compared.
 */
export function explore(
  space: StateSpace,
  { states, seconds }: SearchLimits,
  clock: () => number,
): SearchResult {
  const end = clock() + seconds;
  const seen = new Set([hashState(space.initial)]);
  /** By world, in the order in which they were met: the one before it, and which of its steps led there. */
  const parents = [-1];
  const choices = [-1];
  let [transitions, depth, number] = [0, 0, 0];
  const report = (isExhausted: boolean, found: Counterexample | null): SearchResult => {
    return { states: seen.size, transitions, depth, isExhausted, found };
  };
  for (let layer = [space.initial]; layer.length > 0; depth += 1) {
    const next: GlobalState[] = [];
    for (const state of layer) {
      if (seen.size >= states) return report(false, null);
      if (number % CLOCK_CHECK_INTERVAL === 0 && clock() > end) return report(false, null);
      for (const [choice, step] of space.steps(state).entries()) {
        let after = state;
        try {
          after = space.apply(state, step);
        } catch (error) {
          return report(
            false,
            buildCounterexample(space, pathTo(number, parents, choices), choice, error),
          );
        }
        if (after === state) continue;
        transitions += 1;
        const known = seen.size;
        if (seen.add(hashState(after)).size === known) continue;
        parents.push(number);
        choices.push(choice);
        next.push(after);
      }
      number += 1;
    }
    layer = next;
  }
  return report(true, null);
}

/** Which step was taken in each world on the way to one of them. */
function pathTo(
  state: number,
  parents: readonly number[],
  choices: readonly number[],
): readonly number[] {
  const path: number[] = [];
  for (let at = state; at > 0; at = parents[at] as number) path.unshift(choices[at] as number);
  return path;
}

/** Goes the way once more, and tells what happens to whom, and what that server is then. */
function buildCounterexample(
  space: StateSpace,
  path: readonly number[],
  last: number,
  error: unknown,
): Counterexample {
  const lines: string[] = [];
  let state = space.initial;
  for (const choice of [...path, last]) {
    const step = space.steps(state)[choice] as ReturnType<StateSpace['steps']>[number];
    const { node, action, budget } = step;
    const copied = budget === 'duplicates' ? ', and a copy stays on its way' : '';
    const description = formatAction(space.actions.get(action));
    lines.push(`${lines.length / 2 + 1}. n${node + 1} ${description}${copied}`);
    if (lines.length > 2 * path.length) break;
    state = space.apply(state, step);
    const restored = thaw(space.nodeState(state, node), space.configuration);
    lines.push(`     = ${formatState(restored)}`);
  }
  const kind = error instanceof InvariantViolation ? 'invariant' : 'error';
  const rule = error instanceof Error ? error.message : String(error);
  return { kind, rule, lines: [...lines, `  ✗  ${rule}`] };
}

function formatAction(action: NodeAction): string {
  switch (action.kind) {
    case 'receive':
      return `hears from n${action.envelope.from} ${formatFields(action.envelope.message)}`;
    case 'campaign':
      return 'waits for a leader in vain, and stands for election';
    case 'sync':
      return 'has its oldest write on its disk';
    case 'stepDown':
      return 'hears of no quorum, and resigns';
    case 'heartbeat':
      return 'beats';
    case 'propose':
      return `takes the value ${action.value} from a client`;
    case 'lose':
      return `learns that its mail to n${action.peer} is lost`;
    case 'crash': {
      const applied = action.isApplied ? ', its database up to date' : '';
      return `crashes with ${action.survivors} more writes on its disk, and restarts${applied}`;
    }
  }
}

/**
 * 53 bits that stand for a world. Two of a million different worlds are taken as one with a chance of
 * about 1 in 20,000.
 */
function hashState(state: GlobalState): number {
  let a = 0x9e3779b9 ^ state.length;
  let b = 0x7f4a7c15 ^ state.length;
  for (const number of state) {
    a = mix(a ^ number, 0x85ebca6b);
    b = mix((b + number) | 0, 0xc2b2ae35);
  }
  return (mix(a ^ (b << 7), 0x27d4eb2f) >>> 11) * 2 ** 32 + (mix(b ^ (a >>> 9), 0x165667b1) >>> 0);
}

/** Spreads every bit of `number` over all bits (a step of MurmurHash3's end). */
function mix(number: number, by: number): number {
  let h = number ^ (number >>> 16);
  h = Math.imul(h, by);
  h ^= h >>> 13;
  h = Math.imul(h, 0x9e3779b1);
  return h ^ (h >>> 16);
}
