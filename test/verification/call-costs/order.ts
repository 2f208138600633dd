import { inspect, isDeepStrictEqual } from 'node:util';
import { describeCall } from './describe.ts';
import { Model } from './model.ts';
import { type Fields, isOrdered, type Program } from './program.ts';

/**
 * Returns the first difference from running the calls one after another, or null. Calls for different
 * keys commute, so every run that keeps the order of each key has those results. `update` keeps no
 * order, so the keys that it writes are left out.
 */
export function findDisorder(
  { stored, calls }: Program,
  results: readonly Fields[],
  contents: ReadonlyMap<string, unknown>,
): string | null {
  const updated = new Set(calls.flatMap(({ operation: it }) => (it.op === 'update' ? it.key : [])));
  const model = new Model(stored, updated);
  for (const [i, call] of calls.entries()) {
    if (!isOrdered(call)) continue;
    const expected = model.apply(call.operation, results[i]);
    if (hasFields(results[i], expected)) continue;
    return `call ${i}, ${describeCall(call)}, returned ${format(results[i])} instead of ${format(expected)}`;
  }
  for (const key of new Set([...model.keys, ...contents.keys()])) {
    if (updated.has(key) || isDeepStrictEqual(contents.get(key), model.read(key))) continue;
    return `the key ${key} ended as ${format(contents.get(key))} instead of ${format(model.read(key))}`;
  }
  return null;
}

function hasFields(actual: Fields | undefined, { results = [], ...expected }: Fields): boolean {
  const steps = actual?.['results'] as readonly Fields[] | undefined;
  return (
    Object.entries(expected).every(([name, value]) => isDeepStrictEqual(actual?.[name], value)) &&
    (results as Fields[]).every((step, i) => hasFields(steps?.[i], step))
  );
}

function format(value: unknown): string {
  return inspect(value, { breakLength: Infinity, depth: 4, compact: true, maxStringLength: 12 });
}
