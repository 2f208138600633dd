import type { Expectation, Key } from '../../protocol/client/operations.ts';
import { sameValue } from '../../protocol/msgpack/equal.ts';
import { equalityRules } from '../apply/applied-version.ts';
import type { KvDatabase } from '../apply/expiry.ts';
import type { StoredKeyValue } from './key-table.ts';

/** The part of a key that a condition can test. */
export type Comparable = Pick<StoredKeyValue, 'value' | 'rev' | 'created'>;

/** Evaluates the condition of a `cas` or `txn`. `found` is null if the key does not exist. */
export function conditionHolds(
  database: KvDatabase,
  found: Comparable | null,
  expect: Expectation,
): boolean {
  if (expect.kind !== 'value') return metadataMatches(found, expect);
  return found !== null && sameValue(found.value, expect.value, equalityRules(database));
}

/** Evaluates a condition on a key of the database. Only a condition on the value reads that. */
export function storedConditionHolds(database: KvDatabase, key: Key, expect: Expectation): boolean {
  const { state } = database;
  if (expect.kind === 'value') return conditionHolds(database, state.get(key), expect);
  return metadataMatches(state.values.metadataOf(key.bytes), expect);
}

function metadataMatches(
  found: Omit<Comparable, 'value'> | null,
  expect: Exclude<Expectation, { kind: 'value' }>,
): boolean {
  return expect.kind === 'absent' ? found === null : found?.[expect.kind] === expect.rev;
}
