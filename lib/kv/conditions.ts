import type { Expectation } from '../protocol/client/operations.ts';
import { sameValue } from '../protocol/msgpack/equal.ts';
import { unreachable } from '../util/assert.ts';
import { equalityRules } from './applied-version.ts';
import type { KvDatabase } from './expiry.ts';
import type { StoredKeyValue } from './tables/keys.ts';

/** The part of a key that a condition can test. */
export type Comparable = Pick<StoredKeyValue, 'value' | 'rev' | 'created'>;

/** Evaluates the condition of a `cas` or `txn`. `found` is null if the key does not exist. */
export function conditionHolds(
  database: KvDatabase,
  found: Comparable | null,
  expect: Expectation,
): boolean {
  switch (expect.kind) {
    case 'absent':
      return found === null;
    case 'rev':
    case 'created':
      return found?.[expect.kind] === expect.rev;
    case 'value':
      return found !== null && sameValue(found.value, expect.value, equalityRules(database));
    default:
      return unreachable(expect);
  }
}
