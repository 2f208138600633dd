import type { Mutation } from './inject.ts';
import {
  CLIENTS,
  DATABASE,
  DISK,
  FAILOVER,
  NODES,
  SERVICE,
  TURNS,
  WATCH,
  WIRE,
} from './mutants/node.ts';
import { ELECTIONS, LOG, MEMBERSHIP, READS, REPLICATION, SNAPSHOTS } from './mutants/raft.ts';

/** A bug, what it does, what that is about, and who hunts it, the most promising first. */
export type Mutant = Mutation & {
  readonly name: string;
  readonly group: string;
  readonly detectors: readonly string[];
};

const GROUPS: readonly (readonly [
  group: string,
  detectors: string,
  mutations: Readonly<Record<string, Mutation>>,
])[] = [
  ['elections', 'explore sim', ELECTIONS],
  ['replication', 'explore sim', REPLICATION],
  ['log', 'explore sim', LOG],
  ['reads', 'explore sim', READS],
  ['membership', 'sim', MEMBERSHIP],
  ['snapshots', 'sim', SNAPSHOTS],
  ['disk', 'crash-states sim', DISK],
  ['nodes', 'sim', NODES],
  ['clients', 'sim', CLIENTS],
  ['failover', 'failover sim', FAILOVER],
  ['wire', 'sim', WIRE],
  ['database', 'sim', DATABASE],
  ['turns', 'turns sim', TURNS],
  ['watch', 'watches sim', WATCH],
  ['service', 'service sim', SERVICE],
];

/** Every bug that is planted; of many only one rule of the simulators knows. */
export const MUTANTS: readonly Mutant[] = GROUPS.flatMap(([group, detectors, mutations]) =>
  Object.entries(mutations).map(([name, mutation]) => {
    return { ...mutation, name, group, detectors: detectors.split(' ') };
  }),
);

/**
 * The mutants that `wanted` names, by name or by chapter; all if it is empty.
 *
 * @throws {Error} if one of the words names none.
 */
export function selectMutants(wanted: readonly string[]): readonly Mutant[] {
  if (wanted.length === 0) return MUTANTS;
  const isNamed = ({ name, group }: Mutant, selector: string): boolean =>
    name === selector || group === selector;
  const unknown = wanted.filter((selector) => !MUTANTS.some((mutant) => isNamed(mutant, selector)));
  if (unknown.length > 0) throw new Error(`unknown mutant or group: ${unknown.join(', ')}`);
  return MUTANTS.filter((mutant) => wanted.some((selector) => isNamed(mutant, selector)));
}

/** The same, the first of each chapter first, then the second of each, and so on. */
export function interleaveGroups(mutants: readonly Mutant[]): Mutant[] {
  const seen = new Map<string, number>();
  const ranked = mutants.map((mutant) => {
    const rank = seen.get(mutant.group) ?? 0;
    seen.set(mutant.group, rank + 1);
    return { mutant, rank };
  });
  return ranked.sort((a, b) => a.rank - b.rank).map(({ mutant }) => mutant);
}

/** What a module of a copy of the program asks for that has something planted in it. */
type Replacements = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

let wasReached = false;

/** True if the program has called or made anything that is planted. */
export function isReached(): boolean {
  return wasReached;
}

/** What is planted by that name: called when the program comes by. */
export function reach(name: string): Replacements {
  wasReached = true;
  return findReplacements(name);
}

/** In place of an export that is no function, which is there before anybody comes by. */
export function make(name: string, exported: string, real: unknown): unknown {
  const replacement = findReplacements(name)[exported]?.(real) as object;
  const isClass = typeof replacement === 'function';
  return new Proxy(replacement, {
    construct(target, args, newTarget) {
      wasReached = true;
      return Reflect.construct(target as never, args, newTarget);
    },
    get(target, property, receiver) {
      wasReached ||= !isClass;
      return Reflect.get(target, property, receiver);
    },
  });
}

function findReplacements(name: string): Replacements {
  return MUTANTS.find((mutant) => mutant.name === name)?.replacements as Replacements;
}
