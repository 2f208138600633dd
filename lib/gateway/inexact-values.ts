/**
 * Plain JSON shows some values inexactly, such as times. A caller that reads one and then expects
 * it in a `cas` would retry forever, so that comparison gets an error instead of an ordinary failure.
 */
import type { Client, Result } from '../client/client.ts';
import { type Expectation, isReadOnly, type Key } from '../protocol/client/operations.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { COMPARED_BYTES_MAX, sameValue } from '../protocol/msgpack/equal.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { quote } from '../protocol/quote.ts';
import { readJson } from '../util/json.ts';
import { throwBadRequest } from './errors.ts';
import { formatValue } from './json.ts';
import type { Operation } from './operation.ts';

type Comparison = { readonly key: Key; readonly expect: Expectation };

/** Matches the JSON that may stand for a time, or for a rounded number. */
const STAND_IN = /\dZ"|(?<![.\d])\d{16}/;
/** Large values are compared byte by byte, and a number may be stored in nine bytes instead of one. */
const SMALL_BYTES_MAX = COMPARED_BYTES_MAX / 9;

/** @throws {HttpError} if a request changed nothing because it expects an inexact copy of the stored value. */
export async function rejectInexactExpectation(
  client: Client,
  { parsed, options }: Operation,
  result: Result,
  isTyped: boolean,
): Promise<void> {
  if (parsed.op === 'cas') check(parsed, result['current'], isTyped);
  if (parsed.op !== 'txn') return;
  const steps = (result['succeeded'] ? parsed.then : parsed.else) ?? [];
  const outcomes = result['results'] as readonly Result[];
  // An error says that the request had no effect.
  if (!steps.every(({ op }, i) => isReadOnly(op, true) || outcomes[i]?.['swapped'] === false))
    return;
  for (const [i, step] of steps.entries())
    if (step.op === 'cas') check(step, outcomes[i]?.['current'], isTyped);
  if (result['succeeded']) return;
  for (const condition of parsed.if ?? []) {
    const expected = findDoubtfulValue(condition, isTyped);
    if (expected === null) continue;
    // The result of a `txn` says neither which condition failed nor what the key holds.
    const read = await client
      .request('get', { key: condition.key.text }, options)
      .catch(() => null);
    if (read === null) return;
    if (!sameValue(expected, new Raw(pack(read['value'])), 'canonical'))
      check(condition, read['value'], isTyped);
  }
}

/** Returns the expected value, unless it can only be exact. */
function findDoubtfulValue({ expect }: Comparison, isTyped: boolean): Raw | null {
  if (expect.kind !== 'value') return null;
  const { value } = expect;
  if (value.bytes.length > SMALL_BYTES_MAX) return value;
  return !isTyped && STAND_IN.test(formatValue(value, false)) ? value : null;
}

/** @param stored The value with which the comparison failed, if any. */
function check(comparison: Comparison, stored: unknown, isTyped: boolean): void {
  const expected = stored === undefined ? null : findDoubtfulValue(comparison, isTyped);
  if (expected === null) return;
  const [a, b] = [stored, expected].map((value) => readJson(formatValue(value, isTyped)));
  if (!a || 'problem' in a || !looksAlike(a, b)) return;
  throwBadRequest(
    `the value of ${quote(comparison.key.text)} looks like the expected one, but its types or encoding differ, ` +
      'which this JSON cannot show; expect {"rev": REV} with the revision that get returned' +
      (isTyped ? '' : ', or add ?typed to both requests'),
  );
}

function looksAlike(stored: unknown, expected: unknown): boolean {
  // JavaScript and Go print a large float as a rounded integer.
  if (typeof stored === 'number' && typeof expected === 'bigint')
    return stored === Number(expected);
  if (!isContainer(stored) || !isContainer(expected)) return stored === expected;
  const names = Object.keys(stored);
  return (
    Array.isArray(stored) === Array.isArray(expected) &&
    names.length === Object.keys(expected).length &&
    names.every((name) => Object.hasOwn(expected, name) && looksAlike(stored[name], expected[name]))
  );
}

function isContainer(json: unknown): json is Readonly<Record<string, unknown>> {
  return typeof json === 'object' && json !== null;
}
