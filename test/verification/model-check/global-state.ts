import { Entry } from '../../../lib/raft/log/entry.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Configuration } from '../../../lib/raft/types.ts';
import { entries, parseTerms } from '../../unit/raft/builders.ts';
import type { Bounds } from './bounds.ts';
import { checkSafety, commandOf, EMPTY_HISTORY, type SafetyHistory } from './checker.ts';
import { bootNode, type NodeState } from './node-state.ts';
import { applyAction, type NodeAction } from './node-transitions.ts';

/**
 * The state of the whole cluster, as an array of numbers. Most of them are IDs of interned values:
 *
 *     state of nodes 1 … n │ history │ usage of each budget │ messages in flight, sorted
 *
 * Messages can be delivered in any order or never, so a silent loss is modeled as an endless delay.
 */
export type GlobalState = readonly number[];

/** The events that are bounded for the cluster as a whole. */
const BUDGETS = ['values', 'drops', 'duplicates', 'heartbeats', 'resignations', 'fills'] as const;
type Budget = (typeof BUDGETS)[number];

/** The budget that each kind of action consumes, if any. */
const BUDGET_BY_ACTION: { readonly [Kind in NodeAction['kind']]?: Budget } = {
  propose: 'values',
  lose: 'drops',
  stepDown: 'resignations',
  fill: 'fills',
};

/** One action on one node. */
export type ModelStep = {
  /** The node's position in the global state. */
  readonly node: number;
  readonly action: number;
  /** The message that this step removes from the network. */
  readonly consumed?: number;
  readonly budget?: Budget | undefined;
};

/** The result of an action on a node state: the next node state and the messages sent. */
type Transition = { readonly next: number; readonly envelopes: readonly number[] };

/**
 * Generates and applies the steps between global states. The core is deterministic, so the result
 * of each action on each node state is computed once and memoized.
 */
export class StateSpace {
  readonly bounds: Bounds;
  readonly configuration: Configuration;
  readonly nodeStates = new Interner<NodeState>(keyOf);
  readonly histories = new Interner<SafetyHistory>(keyOf);
  /** The interned actions. A message in flight is represented by the action that receives it. */
  readonly actions = new Interner<NodeAction>((action) =>
    action.kind === 'receive' ? keyOf(action) : Object.values(action).join(),
  );
  readonly initial: GlobalState;
  /** The memoized transitions, by node state and then by action. */
  readonly #transitions: Map<number, Transition>[] = [];
  readonly #historyOffset: number;
  readonly #messagesOffset: number;
  /** The number of transitions that were computed by running the core. */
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

  #spent(state: GlobalState, budget: Budget): number {
    return state[this.#historyOffset + 1 + BUDGETS.indexOf(budget)] as number;
  }

  #hasBudget(state: GlobalState, budget: Budget): boolean {
    return this.#spent(state, budget) < this.bounds[budget];
  }

  /** Returns all steps that are possible in a state, in a deterministic order. */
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
    for (let position = this.#messagesOffset; position < state.length; position += 1) {
      const action = state[position] as number;
      if (action !== state[position - 1]) this.#addMessageSteps(steps, state, action);
    }
    return steps;
  }

  /**
   * Adds the steps for one message: it is delivered, duplicated, or lost with an error to its
   * sender.
   */
  #addMessageSteps(steps: ModelStep[], state: GlobalState, action: number): void {
    const { from, to, message } = this.#envelope(action);
    const isHeartbeat = this.#isHeartbeat(action);
    if (this.#mayAct(state, to - 1)) {
      steps.push({
        node: to - 1,
        action,
        consumed: action,
        budget: isHeartbeat ? 'heartbeats' : undefined,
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
   * Applies symmetry reduction. Nodes with the same initial state differ only by ID, so a node may
   * take its first step only after the identical nodes with lower IDs have.
   */
  #mayAct(state: GlobalState, node: number): boolean {
    if (state[node] !== this.initial[node]) return true;
    const { disks = [] } = this.bounds;
    const hasSameInitialLog = (other: number): boolean =>
      (disks[other] ?? '') === (disks[node] ?? '');
    for (let other = 0; other < node; other += 1)
      if (state[other] === this.initial[other] && hasSameInitialLog(other)) return false;
    return true;
  }

  /** Returns the possible actions of a node that do not involve receiving a message. */
  #localActions(state: GlobalState, node: number): readonly NodeAction[] {
    const { terms, crashes: crashesMax } = this.bounds;
    const { role, hard, jobs, crashes, applyingIndex, capacity } = this.nodeState(state, node);
    const actions: NodeAction[] = [];
    if (jobs.length > 0) actions.push({ kind: 'sync' });
    if (capacity.room) actions.push({ kind: 'free' });
    else if (this.#hasBudget(state, 'fills')) actions.push({ kind: 'fill' });
    if (role.name === 'leader') {
      const value = this.#spent(state, 'values') + 1;
      if (this.#hasBudget(state, 'values')) actions.push({ kind: 'propose', value });
      if (this.#hasBudget(state, 'heartbeats')) actions.push({ kind: 'heartbeat' });
      if (this.#hasBudget(state, 'resignations')) actions.push({ kind: 'stepDown' });
    } else if (hard.term < terms) actions.push({ kind: 'campaign' });
    if (crashes >= crashesMax) return actions;
    for (let durableJobs = 0; durableJobs <= jobs.length; durableJobs += 1) {
      actions.push({ kind: 'crash', durableJobs, isApplied: false });
      if (applyingIndex > 0) actions.push({ kind: 'crash', durableJobs, isApplied: true });
    }
    return actions;
  }

  /**
   * Returns the state after a step, or the same state if the step has no effect, which is
   * equivalent to delaying its message. Identical heartbeats are merged, and all heartbeats are
   * dropped once their budget is used up.
   *
   * @throws {InvariantViolation}
   */
  apply(state: GlobalState, { node, action, consumed, budget }: ModelStep): GlobalState {
    const before = state[node] as number;
    const transition = this.#transition(before, action);
    if (transition.next === before && transition.envelopes.length === 0) return state;
    const next = [...state];
    next[node] = transition.next;
    if (consumed !== undefined) next.splice(next.indexOf(consumed, this.#messagesOffset), 1);
    if (budget)
      next[this.#historyOffset + 1 + BUDGETS.indexOf(budget)] = this.#spent(state, budget) + 1;
    if (transition.next !== before)
      next[this.#historyOffset] = this.#checkSafety(next, before, transition.next);
    for (const message of transition.envelopes) this.#send(next, message);
    const isOutOfHeartbeats = budget === 'heartbeats' && !this.#hasBudget(next, 'heartbeats');
    return isOutOfHeartbeats
      ? next.filter((id, position) => position < this.#messagesOffset || !this.#isHeartbeat(id))
      : next;
  }

  #isHeartbeat(message: number): boolean {
    return this.#envelope(message).message.kind === 'Heartbeat';
  }

  #send(state: number[], message: number): void {
    const isNew = (): boolean =>
      this.#hasBudget(state, 'heartbeats') && !state.includes(message, this.#messagesOffset);
    if (this.#isHeartbeat(message) && !isNew()) return;
    let position = state.length;
    while (position > this.#messagesOffset && (state[position - 1] as number) > message)
      position -= 1;
    state.splice(position, 0, message);
  }

  #transition(nodeState: number, action: number): Transition {
    this.#transitions[nodeState] ??= new Map();
    const memoized = this.#transitions[nodeState].get(action);
    if (memoized) return memoized;
    this.turns += 1;
    const result = applyAction(
      this.nodeStates.get(nodeState),
      this.actions.get(action),
      this.configuration,
    );
    const envelopes = result.envelopes.map((envelope) =>
      this.actions.intern({ kind: 'receive', envelope }),
    );
    const transition = { next: this.nodeStates.intern(result.nodeState), envelopes };
    this.#transitions[nodeState].set(action, transition);
    return transition;
  }

  #checkSafety(state: GlobalState, before: number, after: number): number {
    const historyId = state[this.#historyOffset] as number;
    const history = this.histories.get(historyId);
    const nodes = this.configuration.voters.map((_, i) => this.nodeState(state, i));
    const next = checkSafety(
      history,
      this.nodeStates.get(before),
      this.nodeStates.get(after),
      nodes,
    );
    return next === history ? historyId : this.histories.intern(next);
  }
}

/** Assigns consecutive IDs to distinct values. */
class Interner<T> {
  readonly all: T[] = [];
  readonly #ids = new Map<string, number>();
  readonly #toKey: (item: T) => string;

  constructor(toKey: (item: T) => string) {
    this.#toKey = toKey;
  }

  /** Returns the ID of `item`. Items with the same key get the same ID. */
  intern(item: T): number {
    const key = this.#toKey(item);
    const id = this.#ids.get(key) ?? this.all.push(item) - 1;
    this.#ids.set(key, id);
    return id;
  }

  get(id: number): T {
    return this.all[id] as T;
  }
}

/** Returns a canonical key, which is equal for two values exactly if they behave the same. */
export function keyOf(item: unknown): string {
  return JSON.stringify(item, (name, value) => {
    if (value instanceof Entry) return [value.index, value.term, commandOf(value)];
    // The messages that wait for one write are sent together, so their order does not matter.
    if (name === 'deferred') return value.map(keyOf).sort();
    const isPlain = typeof value === 'object' && value !== null && !Array.isArray(value);
    if (!isPlain) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}
