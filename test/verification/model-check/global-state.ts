import { Entry } from '../../../lib/raft/log/entry.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Configuration } from '../../../lib/raft/types.ts';
import { entries, termsIn } from '../../unit/raft/builders.ts';
import type { Bounds } from './bounds.ts';
import { commandOf, judge, NO_PAST, type Past } from './checker.ts';
import { type Still, started } from './node-state.ts';
import { act, type Cause } from './node-transitions.ts';

/**
 * A world is a row of numbers, most of which stand for something that was seen before:
 *
 *     still of server 1 … n │ past │ how often each of SPENT has happened │ mail on its way, rising
 *
 * Mail may arrive in any order, or never: mail that is lost is mail that is late for ever.
 */
export type World = readonly number[];

/** What is bounded for all servers together. */
const SPENT = ['values', 'drops', 'duplicates', 'beats', 'resignations'] as const;
type Spent = (typeof SPENT)[number];

/** What causes use up by themselves. */
const SPENDS: { readonly [Kind in Cause['kind']]?: Spent } = {
  propose: 'values',
  lose: 'drops',
  resign: 'resignations',
};

/** Something happens to one server. */
export type Step = {
  /** Its place in the row. */
  readonly server: number;
  readonly cause: number;
  /** Mail that is on its way no more. */
  readonly gone?: number;
  readonly spends?: Spent | undefined;
};

/** What came of a cause in a still. */
type Taken = { readonly next: number; readonly mail: readonly number[] };

/**
 * Takes steps from world to world. The core is a function, so no turn need be taken twice: what came of
 * each cause in each still is remembered.
 */
export class Worlds {
  readonly bounds: Bounds;
  readonly configuration: Configuration;
  readonly stills = new Numbered<Still>(keyOf);
  readonly pasts = new Numbered<Past>(keyOf);
  /** Mail is among them: what it causes is that it arrives. */
  readonly causes = new Numbered<Cause>((cause) =>
    cause.kind === 'receive' ? keyOf(cause) : Object.values(cause).join(),
  );
  /** The world in which it begins. */
  readonly first: World;
  /** By still, and then by cause. */
  readonly #taken: Map<number, Taken>[] = [];
  readonly #past: number;
  readonly #mail: number;
  /** How often the core was asked. */
  turns = 0;

  constructor(bounds: Bounds) {
    const { nodes, disks = [] } = bounds;
    this.bounds = bounds;
    this.configuration = votersOnly(Array.from({ length: nodes }, (_, i) => i + 1));
    this.#past = nodes;
    this.#mail = nodes + 1 + SPENT.length;
    const term = Math.max(0, ...disks.flatMap(termsIn));
    const stills = this.configuration.voters.map((id) => {
      const disk = { hard: { term, vote: null }, log: entries(disks[id - 1] ?? '') };
      return this.stills.numberOf(started(id, disk, 0, 0));
    });
    this.first = [...stills, this.pasts.numberOf(NO_PAST), ...SPENT.map(() => 0)];
  }

  still(world: World, server: number): Still {
    return this.stills.get(world[server] as number);
  }

  #spent(world: World, what: Spent): number {
    return world[this.#past + 1 + SPENT.indexOf(what)] as number;
  }

  #isLeft(world: World, what: Spent): boolean {
    return this.#spent(world, what) < this.bounds[what];
  }

  /** All that may happen next, always in the same order. */
  steps(world: World): readonly Step[] {
    const steps: Step[] = [];
    for (let server = 0; server < this.bounds.nodes; server += 1) {
      if (!this.#mayAct(world, server)) continue;
      for (const cause of this.#ownCauses(world, server))
        steps.push({ server, cause: this.causes.numberOf(cause), spends: SPENDS[cause.kind] });
    }
    for (let at = this.#mail; at < world.length; at += 1) {
      const cause = world[at] as number;
      if (cause !== world[at - 1]) this.#addMail(steps, world, cause);
    }
    return steps;
  }

  /** Mail arrives, or a copy of it does, or it is lost and its sender told so. */
  #addMail(steps: Step[], world: World, cause: number): void {
    const { from, to, message } = this.#envelope(cause);
    const isBeat = this.#isBeat(cause);
    if (this.#mayAct(world, to - 1)) {
      steps.push({ server: to - 1, cause, gone: cause, spends: isBeat ? 'beats' : undefined });
      if (!isBeat && this.#isLeft(world, 'duplicates'))
        steps.push({ server: to - 1, cause, spends: 'duplicates' });
    }
    if (message.kind !== 'AppendEntries' || !this.#isLeft(world, 'drops')) return;
    const lost = this.causes.numberOf({ kind: 'lose', peer: to });
    steps.push({ server: from - 1, cause: lost, gone: cause, spends: 'drops' });
  }

  #envelope(cause: number) {
    return (this.causes.get(cause) as Cause & { kind: 'receive' }).envelope;
  }

  /**
   * Servers that begin alike differ by their number only, so those with lower ones act first: other worlds
   * are the same with the numbers changed.
   */
  #mayAct(world: World, server: number): boolean {
    if (world[server] !== this.first[server]) return true;
    const { disks = [] } = this.bounds;
    const isAlike = (other: number): boolean => (disks[other] ?? '') === (disks[server] ?? '');
    for (let other = 0; other < server; other += 1)
      if (world[other] === this.first[other] && isAlike(other)) return false;
    return true;
  }

  /** What may happen to one server by itself. */
  #ownCauses(world: World, server: number): readonly Cause[] {
    const { terms, crashes: crashesMax } = this.bounds;
    const { role, hard, jobs, crashes, released } = this.still(world, server);
    const causes: Cause[] = [];
    if (jobs.length > 0) causes.push({ kind: 'sync' });
    if (role.name === 'leader') {
      const value = this.#spent(world, 'values') + 1;
      if (this.#isLeft(world, 'values')) causes.push({ kind: 'propose', value });
      if (this.#isLeft(world, 'beats')) causes.push({ kind: 'beat' });
      if (this.#isLeft(world, 'resignations')) causes.push({ kind: 'resign' });
    } else if (hard.term < terms) causes.push({ kind: 'campaign' });
    if (crashes >= crashesMax) return causes;
    for (let survivors = 0; survivors <= jobs.length; survivors += 1) {
      causes.push({ kind: 'crash', survivors, isApplied: false });
      if (released > 0) causes.push({ kind: 'crash', survivors, isApplied: true });
    }
    return causes;
  }

  /**
   * The world that comes of a step. What would change nothing does not happen: mail may just as well be late. A
   * beat that says the same again is the same beat, and one that nobody may hear any more is none.
   *
   * @throws {InvariantViolation}
   */
  take(world: World, { server, cause, gone, spends }: Step): World {
    const before = world[server] as number;
    const taken = this.#turn(before, cause);
    if (taken.next === before && taken.mail.length === 0) return world;
    const next = [...world];
    next[server] = taken.next;
    if (gone !== undefined) next.splice(next.indexOf(gone, this.#mail), 1);
    if (spends) next[this.#past + 1 + SPENT.indexOf(spends)] = this.#spent(world, spends) + 1;
    if (taken.next !== before) next[this.#past] = this.#judge(next, before, taken.next);
    for (const mail of taken.mail) this.#send(next, mail);
    const isOver = spends === 'beats' && !this.#isLeft(next, 'beats');
    return isOver ? next.filter((one, at) => at < this.#mail || !this.#isBeat(one)) : next;
  }

  #isBeat(mail: number): boolean {
    return this.#envelope(mail).message.kind === 'Heartbeat';
  }

  #send(world: number[], mail: number): void {
    const isNews = (): boolean => this.#isLeft(world, 'beats') && !world.includes(mail, this.#mail);
    if (this.#isBeat(mail) && !isNews()) return;
    let at = world.length;
    while (at > this.#mail && (world[at - 1] as number) > mail) at -= 1;
    world.splice(at, 0, mail);
  }

  #turn(still: number, cause: number): Taken {
    this.#taken[still] ??= new Map();
    const known = this.#taken[still].get(cause);
    if (known) return known;
    this.turns += 1;
    const done = act(this.stills.get(still), this.causes.get(cause), this.configuration);
    const mail = done.mail.map((envelope) => this.causes.numberOf({ kind: 'receive', envelope }));
    const taken = { next: this.stills.numberOf(done.still), mail };
    this.#taken[still].set(cause, taken);
    return taken;
  }

  #judge(world: World, before: number, after: number): number {
    const number = world[this.#past] as number;
    const past = this.pasts.get(number);
    const all = this.configuration.voters.map((_, i) => this.still(world, i));
    const next = judge(past, this.stills.get(before), this.stills.get(after), all);
    return next === past ? number : this.pasts.numberOf(next);
  }
}

/** Things of one kind, each numbered when it was seen first. */
class Numbered<T> {
  readonly all: T[] = [];
  readonly #numbers = new Map<string, number>();
  readonly #nameOf: (thing: T) => string;

  constructor(nameOf: (thing: T) => string) {
    this.#nameOf = nameOf;
  }

  /** The same number for the same thing. */
  numberOf(thing: T): number {
    const name = this.#nameOf(thing);
    const number = this.#numbers.get(name) ?? this.all.push(thing) - 1;
    this.#numbers.set(name, number);
    return number;
  }

  get(number: number): T {
    return this.all[number] as T;
  }
}

/** Two things have the same key if and only if they are the same in everything that can make a difference. */
export function keyOf(thing: unknown): string {
  return JSON.stringify(thing, (name, value) => {
    if (value instanceof Entry) return [value.index, value.term, commandOf(value)];
    // the mail of one write leaves together, so its order is none
    if (name === 'oaths') return value.map(keyOf).sort();
    const isPlain = typeof value === 'object' && value !== null && !Array.isArray(value);
    if (!isPlain) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}
