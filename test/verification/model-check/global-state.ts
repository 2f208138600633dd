import { Entry } from '../../../lib/raft/log/entry.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Configuration } from '../../../lib/raft/types.ts';
import { entries, parseTerms } from '../../unit/raft/builders.ts';
import type { Bounds } from './bounds.ts';
import { checkSafety, commandOf, EMPTY_HISTORY, type SafetyHistory } from './checker.ts';
import { bootNode, type NodeState } from './node-state.ts';
import { applyAction, type NodeAction } from './node-transitions.ts';

/**
 * A world is a row of numbers, most of which stand for something that was seen before:
 *
 *     still of server 1 … n │ past │ how often each of SPENT has happened │ mail on its way, rising
 *
 * Mail may arrive in any order, or never: mail that is lost is mail that is late for ever.
 */
export type GlobalState = readonly number[];

/** What is bounded for all servers together. */
const BUDGETS = ['values', 'drops', 'duplicates', 'beats', 'resignations'] as const;
type Budget = (typeof BUDGETS)[number];

/** What causes use up by themselves. */
const BUDGET_BY_ACTION: { readonly [Kind in NodeAction['kind']]?: Budget } = {
  propose: 'values',
  lose: 'drops',
  stepDown: 'resignations',
};

/** Something happens to one server. */
export type ModelStep = {
  /** Its place in the row. */
  readonly node: number;
  readonly action: number;
  /** Mail that is on its way no more. */
  readonly consumed?: number;
  readonly budget?: Budget | undefined;
};

/** What came of a cause in a still. */
type Transition = { readonly next: number; readonly envelopes: readonly number[] };

/**
 * Takes steps from world to world. The core is a function, so no turn need be taken twice: what came of
 * each cause in each still is remembered.
 */
export class StateSpace {
  readonly bounds: Bounds;
  readonly configuration: Configuration;
  readonly nodeStates = new Interner<NodeState>(keyOf);
  readonly histories = new Interner<SafetyHistory>(keyOf);
  /** Mail is among them: what it causes is that it arrives. */
  readonly actions = new Interner<NodeAction>((action) =>
    action.kind === 'receive' ? keyOf(action) : Object.values(action).join(),
  );
  /** The world in which it begins. */
  readonly initial: GlobalState;
  /** By still, and then by cause. */
  readonly #transitions: Map<number, Transition>[] = [];
  readonly #historyOffset: number;
  readonly #messagesOffset: number;
  /** How often the core was asked. */
  turns = 0;

  constructor(bounds: Bounds) {
    const { nodes, disks = [] } = bounds;
    this.bounds = bounds;
    this.configuration = votersOnly(Array.from({ length: nodes }, (_, i) => i + 1));
    this.#historyOffset = nodes;
    this.#messagesOffset = nodes + 1 + BUDGETS.length;
    const term = Math.max(0, ...disks.flatMap(parseTerms));
    const nodeStates = this.configuration.voters.map((id) => {
      const disk = { hard: { term, vote: null }, log: entries(disks[id - 1] ?? '') };
      return this.nodeStates.intern(bootNode(id, disk, 0, 0));
    });
    this.initial = [...nodeStates, this.histories.intern(EMPTY_HISTORY), ...BUDGETS.map(() => 0)];
  }

  nodeState(state: GlobalState, node: number): NodeState {
    return this.nodeStates.get(state[node] as number);
  }

  #spent(state: GlobalState, what: Budget): number {
    return state[this.#historyOffset + 1 + BUDGETS.indexOf(what)] as number;
  }

  #hasBudget(state: GlobalState, what: Budget): boolean {
    return this.#spent(state, what) < this.bounds[what];
  }

  /** All that may happen next, always in the same order. */
  steps(state: GlobalState): readonly ModelStep[] {
    const steps: ModelStep[] = [];
    for (let node = 0; node < this.bounds.nodes; node += 1) {
      if (!this.#mayAct(state, node)) continue;
      for (const action of this.#localActions(state, node))
        steps.push({
          node,
          action: this.actions.intern(action),
          budget: BUDGET_BY_ACTION[action.kind],
        });
    }
    for (let at = this.#messagesOffset; at < state.length; at += 1) {
      const action = state[at] as number;
      if (action !== state[at - 1]) this.#addMessageSteps(steps, state, action);
    }
    return steps;
  }

  /** Mail arrives, or a copy of it does, or it is lost and its sender told so. */
  #addMessageSteps(steps: ModelStep[], state: GlobalState, action: number): void {
    const { from, to, message } = this.#envelope(action);
    const isHeartbeat = this.#isHeartbeat(action);
    if (this.#mayAct(state, to - 1)) {
      steps.push({
        node: to - 1,
        action,
        consumed: action,
        budget: isHeartbeat ? 'beats' : undefined,
      });
      if (!isHeartbeat && this.#hasBudget(state, 'duplicates'))
        steps.push({ node: to - 1, action, budget: 'duplicates' });
    }
    if (message.kind !== 'AppendEntries' || !this.#hasBudget(state, 'drops')) return;
    const lost = this.actions.intern({ kind: 'lose', peer: to });
    steps.push({ node: from - 1, action: lost, consumed: action, budget: 'drops' });
  }

  #envelope(action: number) {
    return (this.actions.get(action) as NodeAction & { kind: 'receive' }).envelope;
  }

  /**
   * Servers that begin alike differ by their number only, so those with lower ones act first: other worlds
   * are the same with the numbers changed.
   */
  #mayAct(state: GlobalState, node: number): boolean {
    if (state[node] !== this.initial[node]) return true;
    const { disks = [] } = this.bounds;
    const isAlike = (other: number): boolean => (disks[other] ?? '') === (disks[node] ?? '');
    for (let other = 0; other < node; other += 1)
      if (state[other] === this.initial[other] && isAlike(other)) return false;
    return true;
  }

  /** What may happen to one server by itself. */
  #localActions(state: GlobalState, node: number): readonly NodeAction[] {
    const { terms, crashes: crashesMax } = this.bounds;
    const { role, hard, jobs, crashes, applyingIndex } = this.nodeState(state, node);
    const actions: NodeAction[] = [];
    if (jobs.length > 0) actions.push({ kind: 'sync' });
    if (role.name === 'leader') {
      const value = this.#spent(state, 'values') + 1;
      if (this.#hasBudget(state, 'values')) actions.push({ kind: 'propose', value });
      if (this.#hasBudget(state, 'beats')) actions.push({ kind: 'heartbeat' });
      if (this.#hasBudget(state, 'resignations')) actions.push({ kind: 'stepDown' });
    } else if (hard.term < terms) actions.push({ kind: 'campaign' });
    if (crashes >= crashesMax) return actions;
    for (let survivors = 0; survivors <= jobs.length; survivors += 1) {
      actions.push({ kind: 'crash', survivors, isApplied: false });
      if (applyingIndex > 0) actions.push({ kind: 'crash', survivors, isApplied: true });
    }
    return actions;
  }

  /**
   * The world that comes of a step. What would change nothing does not happen: mail may just as well be late. A
   * beat that says the same again is the same beat, and one that nobody may hear any more is none.
   *
   * @throws {InvariantViolation}
   */
  apply(state: GlobalState, { node, action, consumed, budget }: ModelStep): GlobalState {
    const before = state[node] as number;
    const transition = this.#turn(before, action);
    if (transition.next === before && transition.envelopes.length === 0) return state;
    const next = [...state];
    next[node] = transition.next;
    if (consumed !== undefined) next.splice(next.indexOf(consumed, this.#messagesOffset), 1);
    if (budget)
      next[this.#historyOffset + 1 + BUDGETS.indexOf(budget)] = this.#spent(state, budget) + 1;
    if (transition.next !== before)
      next[this.#historyOffset] = this.#checkSafety(next, before, transition.next);
    for (const envelopes of transition.envelopes) this.#send(next, envelopes);
    const isOver = budget === 'beats' && !this.#hasBudget(next, 'beats');
    return isOver
      ? next.filter((one, at) => at < this.#messagesOffset || !this.#isHeartbeat(one))
      : next;
  }

  #isHeartbeat(envelopes: number): boolean {
    return this.#envelope(envelopes).message.kind === 'Heartbeat';
  }

  #send(state: number[], envelopes: number): void {
    const isNew = (): boolean =>
      this.#hasBudget(state, 'beats') && !state.includes(envelopes, this.#messagesOffset);
    if (this.#isHeartbeat(envelopes) && !isNew()) return;
    let at = state.length;
    while (at > this.#messagesOffset && (state[at - 1] as number) > envelopes) at -= 1;
    state.splice(at, 0, envelopes);
  }

  #turn(nodeState: number, action: number): Transition {
    this.#transitions[nodeState] ??= new Map();
    const known = this.#transitions[nodeState].get(action);
    if (known) return known;
    this.turns += 1;
    const done = applyAction(
      this.nodeStates.get(nodeState),
      this.actions.get(action),
      this.configuration,
    );
    const envelopes = done.envelopes.map((envelope) =>
      this.actions.intern({ kind: 'receive', envelope }),
    );
    const transition = { next: this.nodeStates.intern(done.nodeState), envelopes };
    this.#transitions[nodeState].set(action, transition);
    return transition;
  }

  #checkSafety(state: GlobalState, before: number, after: number): number {
    const number = state[this.#historyOffset] as number;
    const history = this.histories.get(number);
    const all = this.configuration.voters.map((_, i) => this.nodeState(state, i));
    const next = checkSafety(history, this.nodeStates.get(before), this.nodeStates.get(after), all);
    return next === history ? number : this.histories.intern(next);
  }
}

/** Things of one kind, each numbered when it was seen first. */
class Interner<T> {
  readonly all: T[] = [];
  readonly #numbers = new Map<string, number>();
  readonly #nameOf: (item: T) => string;

  constructor(nameOf: (item: T) => string) {
    this.#nameOf = nameOf;
  }

  /** The same number for the same thing. */
  intern(item: T): number {
    const name = this.#nameOf(item);
    const number = this.#numbers.get(name) ?? this.all.push(item) - 1;
    this.#numbers.set(name, number);
    return number;
  }

  get(number: number): T {
    return this.all[number] as T;
  }
}

/** Two things have the same key if and only if they are the same in everything that can make a difference. */
export function keyOf(item: unknown): string {
  return JSON.stringify(item, (name, value) => {
    if (value instanceof Entry) return [value.index, value.term, commandOf(value)];
    // the mail of one write leaves together, so its order is none
    if (name === 'deferred') return value.map(keyOf).sort();
    const isPlain = typeof value === 'object' && value !== null && !Array.isArray(value);
    if (!isPlain) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}
