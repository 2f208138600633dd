import { formatFields, formatState } from '../../../lib/diagnostics/format.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import type { GlobalState, StateSpace } from './global-state.ts';
import { thaw } from './node-state.ts';
import type { NodeAction } from './node-transitions.ts';

/** The search stops after this many states or seconds, whichever comes first. */
export type SearchLimits = { readonly states: number; readonly seconds: number };

export type SearchResult = {
  /** The number of distinct global states visited. */
  readonly states: number;
  /** The number of steps between states, including steps to states that were already visited. */
  readonly transitions: number;
  /** The depth that the breadth-first search reached. */
  readonly depth: number;
  /** True if every state within the bounds was visited. */
  readonly isExhausted: boolean;
  /** The first violation found, or null. */
  readonly found: Counterexample | null;
};

/** A violated rule and a shortest path to it, formatted as two lines per step. */
export type Counterexample = {
  readonly kind: 'invariant' | 'error';
  readonly rule: string;
  readonly lines: readonly string[];
};

/** The number of states between checks of the time limit. */
const CLOCK_CHECK_INTERVAL = 1024;

/**
 * Visits every global state within the bounds. The search is breadth-first, so a counterexample is
 * as short as possible.
 *
 * @param clock Returns the time in seconds, from any origin.
 */
export function explore(
  space: StateSpace,
  { states, seconds }: SearchLimits,
  clock: () => number,
): SearchResult {
  const deadline = clock() + seconds;
  const seen = new Set([hashState(space.initial)]);
  // For each state, in order of discovery: its parent, and which of the parent's steps led to it.
  const parents = [-1];
  const choices = [-1];
  let [transitions, depth, stateId] = [0, 0, 0];
  const report = (isExhausted: boolean, found: Counterexample | null): SearchResult => {
    return { states: seen.size, transitions, depth, isExhausted, found };
  };
  for (let layer = [space.initial]; layer.length > 0; depth += 1) {
    const nextLayer: GlobalState[] = [];
    for (const state of layer) {
      if (seen.size >= states) return report(false, null);
      if (stateId % CLOCK_CHECK_INTERVAL === 0 && clock() > deadline) return report(false, null);
      for (const [choice, step] of space.steps(state).entries()) {
        let after = state;
        try {
          after = space.apply(state, step);
        } catch (error) {
          return report(
            false,
            buildCounterexample(space, pathTo(stateId, parents, choices), choice, error),
          );
        }
        if (after === state) continue;
        transitions += 1;
        const seenBefore = seen.size;
        if (seen.add(hashState(after)).size === seenBefore) continue;
        parents.push(stateId);
        choices.push(choice);
        nextLayer.push(after);
      }
      stateId += 1;
    }
    layer = nextLayer;
  }
  return report(true, null);
}

/** Returns the step choices that lead from the initial state to the given one. */
function pathTo(
  state: number,
  parents: readonly number[],
  choices: readonly number[],
): readonly number[] {
  const path: number[] = [];
  for (let stateId = state; stateId > 0; stateId = parents[stateId] as number)
    path.unshift(choices[stateId] as number);
  return path;
}

/** Replays a path and describes each action and the resulting state of its node. */
function buildCounterexample(
  space: StateSpace,
  path: readonly number[],
  failingChoice: number,
  error: unknown,
): Counterexample {
  const lines: string[] = [];
  let state = space.initial;
  for (const choice of [...path, failingChoice]) {
    const step = space.steps(state)[choice] as ReturnType<StateSpace['steps']>[number];
    const { node, action, budget } = step;
    const duplicateNote = budget === 'duplicates' ? ', and a duplicate stays in flight' : '';
    const description = formatAction(space.actions.get(action));
    lines.push(`${lines.length / 2 + 1}. n${node + 1} ${description}${duplicateNote}`);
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
      return `receives ${formatFields(action.envelope.message)} from n${action.envelope.from}`;
    case 'campaign':
      return 'times out and starts an election';
    case 'sync':
      return 'completes its oldest write';
    case 'stepDown':
      return 'loses its quorum and steps down';
    case 'fill':
      return 'runs out of disk space';
    case 'free':
      return 'has disk space again';
    case 'heartbeat':
      return 'sends a heartbeat';
    case 'propose':
      return `receives a proposal of value ${action.value}`;
    case 'lose':
      return `learns that its message to n${action.peer} was lost`;
    case 'crash': {
      const applied = action.isApplied ? ' with its state machine up to date' : '';
      return `crashes with ${action.durableJobs} more writes on its disk, and restarts${applied}`;
    }
  }
}

/**
 * Returns a 53-bit hash of a state. Among a million states, the probability of any collision is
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

/** Mixes the bits of `number`, in the style of the MurmurHash3 finalizer. */
function mix(number: number, multiplier: number): number {
  let h = number ^ (number >>> 16);
  h = Math.imul(h, multiplier);
  h ^= h >>> 13;
  h = Math.imul(h, 0x9e3779b1);
  return h ^ (h >>> 16);
}
