import type { Bug } from './inject.ts';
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
export type Mutant = Bug & {
  readonly name: string;
  readonly chapter: string;
  readonly hunters: readonly string[];
};

const CHAPTERS: readonly (readonly [
  chapter: string,
  hunters: string,
  bugs: Readonly<Record<string, Bug>>,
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
export const MUTANTS: readonly Mutant[] = CHAPTERS.flatMap(([chapter, hunters, bugs]) =>
  Object.entries(bugs).map(([name, bug]) => {
    return { ...bug, name, chapter, hunters: hunters.split(' ') };
  }),
);

/**
 * The mutants that `wanted` names, by name or by chapter; all if it is empty.
 *
 * @throws {Error} if one of the words names none.
 */
export function choose(wanted: readonly string[]): readonly Mutant[] {
  if (wanted.length === 0) return MUTANTS;
  const isNamed = ({ name, chapter }: Mutant, word: string): boolean =>
    name === word || chapter === word;
  const unknown = wanted.filter((word) => !MUTANTS.some((mutant) => isNamed(mutant, word)));
  if (unknown.length > 0) throw new Error(`no mutant is called ${unknown.join(', ')}`);
  return MUTANTS.filter((mutant) => wanted.some((word) => isNamed(mutant, word)));
}

/** The same, the first of each chapter first, then the second of each, and so on. */
export function byTurns(mutants: readonly Mutant[]): Mutant[] {
  const seen = new Map<string, number>();
  const ranked = mutants.map((mutant) => {
    const rank = seen.get(mutant.chapter) ?? 0;
    seen.set(mutant.chapter, rank + 1);
    return { mutant, rank };
  });
  return ranked.sort((a, b) => a.rank - b.rank).map(({ mutant }) => mutant);
}

/** What a module of a copy of the program asks for that has something planted in it. */
type Wrong = Readonly<Record<string, (...given: readonly unknown[]) => unknown>>;

let isCome = false;

/** True if the program has called or made anything that is planted. */
export function isReached(): boolean {
  return isCome;
}

/** What is planted by that name: called when the program comes by. */
export function reach(name: string): Wrong {
  isCome = true;
  return wrongIn(name);
}

/** In place of an export that is no function, which is there before anybody comes by. */
export function make(name: string, exported: string, real: unknown): unknown {
  const wrong = wrongIn(name)[exported]?.(real) as object;
  const isClass = typeof wrong === 'function';
  return new Proxy(wrong, {
    construct(target, given, newTarget) {
      isCome = true;
      return Reflect.construct(target as never, given, newTarget);
    },
    get(target, member, receiver) {
      isCome ||= !isClass;
      return Reflect.get(target, member, receiver);
    },
  });
}

function wrongIn(name: string): Wrong {
  return MUTANTS.find((one) => one.name === name)?.wrong as Wrong;
}
