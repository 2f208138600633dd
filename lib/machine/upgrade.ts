/** Runs the `upgrade` of a machine, and checks that its result can be the state. */
import { describeValue } from '../util/describe-value.ts';
import type { AnyMachine } from './definition.ts';
import { requireSynchronous } from './synchronous.ts';

const ADVICE =
  'if it changes the state in place, give it a body in braces that returns nothing, as in (state) => { state.fees = 0; }';
/** An expression such as `state.a.b.set(…)` returns a part of the state that is close to its root. */
const SEARCH_DEPTH = 4;
const SEARCH_VALUES_MAX = 100_000;

/**
 * Returns the state of version `to`. An upgrade that changes the state in place may return nothing.
 * @throws {TypeError} if the result is not an object, which no command could change.
 */
export function runUpgrade(machine: AnyMachine, state: unknown, to: number): unknown {
  const result = requireSynchronous(machine.upgrade?.(state, to)) ?? state;
  if (result === state || isObject(result) || Object.keys(machine.commands).length === 0)
    return result;
  throw new TypeError(
    `upgrade returned ${describeValue(result)}, but the state must be an object; ${ADVICE}`,
  );
}

/**
 * Compares the outcome of a trial with the result of `initial`, which has the shape of the same version.
 * An arrow function can return the wrong object by accident, and that would replace the whole state.
 *
 * @param isPart Whether the upgrade has returned a part of the old state.
 * @throws {TypeError} if the shapes differ.
 */
export function checkShape(state: unknown, initial: unknown, isPart: boolean): void {
  if (!isObject(state) || !isObject(initial)) return;
  const [kind, expected] = [kindOf(state), kindOf(initial)];
  if (kind !== expected)
    throw new TypeError(
      `the upgraded state has the type ${kind}, but initial returns the type ${expected}; ${ADVICE}`,
    );
  const missing =
    isPart && kind === 'Object' && Object.keys(initial).find((key) => !(key in state));
  if (!missing) return;
  throw new TypeError(
    `upgrade returned a part of the old state, which lacks the field ${JSON.stringify(missing)} of initial; ${ADVICE}`,
  );
}

export function isPartOf(value: unknown, state: unknown): boolean {
  let [level, budget] = [[state], SEARCH_VALUES_MAX];
  for (let depth = 0; depth < SEARCH_DEPTH && value !== state; depth += 1) {
    const next: unknown[] = [];
    for (const parent of level) {
      for (const child of childrenOf(parent)) {
        if (child === value) return true;
        if (--budget === 0) return false;
        if (isObject(child)) next.push(child);
      }
    }
    level = next;
  }
  return false;
}

function childrenOf(value: unknown): Iterable<unknown> {
  if (value instanceof Map || value instanceof Set || Array.isArray(value)) return value.values();
  return isObject(value) && !ArrayBuffer.isView(value) ? Object.values(value) : [];
}

function kindOf(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}
