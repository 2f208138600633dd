import type { Client, Txn } from '../../../lib/client/client.ts';
import { AT_RUN_TIME, type Call, type Condition, type Fields, type Step } from './program.ts';

/** The numbers that replace `AT_RUN_TIME`. */
export type RunValues = {
  /** The revisions of the keys that were stored before the program. */
  readonly storedRevs: ReadonlyMap<string, number>;
  readonly startRev: number;
  readonly lease: number;
  /** The highest revision that a result has reported. */
  latestRev: number;
};

/** Makes one call of a program. */
export function invoke(client: Client, call: Call, values: RunValues): Promise<unknown> {
  const { method, operation: it } = call;
  const options = resolveOptions(call.options, values);
  switch (it.op) {
    case 'get':
    case 'delete':
      return client[it.op](it.key, options);
    case 'put':
      return client.put(it.key, it.value, options);
    case 'cas':
      return client.cas(it.key, resolveExpect(it, values).expect, it.value, options);
    case 'increment':
      return client.increment(it.key, it.by, options);
    case 'expire':
      return client.expire(it.key, it.ttlMs, options);
    case 'update':
      return client.update(it.key, () => it.value, options);
    case 'changes':
      return client.changes(values.startRev, { prefix: it.prefix, ...options });
    case 'txn': {
      const resolve = (steps: readonly (Step | Condition)[]) =>
        steps.map((step) => ('expect' in step ? resolveExpect(step, values) : step));
      // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
      const txn = { if: resolve(it.if), then: resolve(it.then), else: resolve(it.else) };
      return client.txn(txn as Txn, options);
    }
    case 'delete.range':
      if (it.prefix !== undefined) return client.deletePrefix(it.prefix, { all: true, ...options });
      return client.deleteRange(it.from ?? null, it.to ?? null, { all: true, ...options });
    case 'range':
      if (it.prefix === undefined) return client.range(it.from ?? null, it.to ?? null, options);
      if (method === 'readAll') return client.readAll({ prefix: it.prefix, ...options });
      return client[method === 'count' ? 'count' : 'prefix'](it.prefix, options);
  }
}

function resolveOptions(options: Fields, { lease, latestRev }: RunValues): object {
  const actual: Fields = { lease, atLeast: latestRev, signal: new AbortController().signal };
  return Object.fromEntries(
    Object.entries(options).map(([name, it]) => [name, it === AT_RUN_TIME ? actual[name] : it]),
  );
}

/** A key that was not stored gets a revision that is older than any of its writes. */
function resolveExpect(condition: Condition, { storedRevs, startRev }: RunValues): Condition {
  const rev = storedRevs.get(condition.key) ?? startRev;
  if ('rev' in condition.expect) return { ...condition, expect: { rev } };
  return 'created' in condition.expect ? { ...condition, expect: { created: rev } } : condition;
}
