import { tellMessage, tellState } from '../../../lib/diagnostics/format.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import type { World, Worlds } from './global-state.ts';
import { wake } from './node-state.ts';
import type { Cause } from './node-transitions.ts';

/** Exploration ends after so many worlds, or so many seconds, whichever comes first. */
export type Limits = { readonly states: number; readonly seconds: number };

/** What was explored. */
export type Explored = {
  /** Distinct worlds. */
  readonly states: number;
  /** Steps that led from one world to another, known or not. */
  readonly transitions: number;
  /** Steps of the longest of all shortest ways to a world. */
  readonly depth: number;
  /** True if there is nothing more within the bounds. */
  readonly isExhausted: boolean;
  readonly found: Found | null;
};

/** A rule that does not hold, and the shortest way there, two lines a step. */
export type Found = {
  readonly kind: 'invariant' | 'error';
  readonly rule: string;
  readonly lines: readonly string[];
};

/** Worlds between two looks at the clock. */
const LOOK_EVERY = 1024;

/**
 * Looks at every world within the bounds, breadth first, so that what is found is found by a shortest way.
 *
 * @param clock seconds; only ever compared.
 */
export function explore(
  worlds: Worlds,
  { states, seconds }: Limits,
  clock: () => number,
): Explored {
  const end = clock() + seconds;
  const seen = new Set([hashOf(worlds.first)]);
  /** By world, in the order in which they were met: the one before it, and which of its steps led there. */
  const parents = [-1];
  const choices = [-1];
  let [transitions, depth, number] = [0, 0, 0];
  const report = (isExhausted: boolean, found: Found | null): Explored => {
    return { states: seen.size, transitions, depth, isExhausted, found };
  };
  for (let layer = [worlds.first]; layer.length > 0; depth += 1) {
    const next: World[] = [];
    for (const world of layer) {
      if (seen.size >= states) return report(false, null);
      if (number % LOOK_EVERY === 0 && clock() > end) return report(false, null);
      for (const [choice, step] of worlds.steps(world).entries()) {
        let after = world;
        try {
          after = worlds.take(world, step);
        } catch (error) {
          return report(false, foundAt(worlds, wayTo(number, parents, choices), choice, error));
        }
        if (after === world) continue;
        transitions += 1;
        const known = seen.size;
        if (seen.add(hashOf(after)).size === known) continue;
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
function wayTo(
  world: number,
  parents: readonly number[],
  choices: readonly number[],
): readonly number[] {
  const way: number[] = [];
  for (let at = world; at > 0; at = parents[at] as number) way.unshift(choices[at] as number);
  return way;
}

/** Goes the way once more, and tells what happens to whom, and what that server is then. */
function foundAt(worlds: Worlds, way: readonly number[], last: number, error: unknown): Found {
  const lines: string[] = [];
  let world = worlds.first;
  for (const choice of [...way, last]) {
    const step = worlds.steps(world)[choice] as ReturnType<Worlds['steps']>[number];
    const { server, cause, spends } = step;
    const copied = spends === 'duplicates' ? ', and a copy stays on its way' : '';
    const told = tellCause(worlds.causes.get(cause));
    lines.push(`${lines.length / 2 + 1}. n${server + 1} ${told}${copied}`);
    if (lines.length > 2 * way.length) break;
    world = worlds.take(world, step);
    const state = wake(worlds.still(world, server), worlds.configuration);
    lines.push(`     = ${tellState(state)}`);
  }
  const kind = error instanceof InvariantViolation ? 'invariant' : 'error';
  const rule = error instanceof Error ? error.message : String(error);
  return { kind, rule, lines: [...lines, `  ✗  ${rule}`] };
}

function tellCause(cause: Cause): string {
  switch (cause.kind) {
    case 'receive':
      return `hears from n${cause.envelope.from} ${tellMessage(cause.envelope.message)}`;
    case 'campaign':
      return 'waits for a leader in vain, and stands for election';
    case 'sync':
      return 'has its oldest write on its disk';
    case 'resign':
      return 'hears of no quorum, and resigns';
    case 'beat':
      return 'beats';
    case 'propose':
      return `takes the value ${cause.value} from a client`;
    case 'lose':
      return `learns that its mail to n${cause.peer} is lost`;
    case 'crash': {
      const applied = cause.isApplied ? ', its database up to date' : '';
      return `crashes with ${cause.survivors} more writes on its disk, and restarts${applied}`;
    }
  }
}

/**
 * 53 bits that stand for a world. Two of a million different worlds are taken as one with a chance of
 * about 1 in 20,000.
 */
function hashOf(world: World): number {
  let a = 0x9e3779b9 ^ world.length;
  let b = 0x7f4a7c15 ^ world.length;
  for (const number of world) {
    a = mixed(a ^ number, 0x85ebca6b);
    b = mixed((b + number) | 0, 0xc2b2ae35);
  }
  return (
    (mixed(a ^ (b << 7), 0x27d4eb2f) >>> 11) * 2 ** 32 + (mixed(b ^ (a >>> 9), 0x165667b1) >>> 0)
  );
}

/** Spreads every bit of `number` over all bits (a step of MurmurHash3's end). */
function mixed(number: number, by: number): number {
  let h = number ^ (number >>> 16);
  h = Math.imul(h, by);
  h ^= h >>> 13;
  h = Math.imul(h, 0x9e3779b1);
  return h ^ (h >>> 16);
}
