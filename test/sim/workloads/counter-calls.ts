/** The ways in which an application can read a counter and add one to it (see calls.ts). */
import type { Client, RequestOptions } from '../../../lib/client/client.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { LibraryProcess } from '../library/process.ts';

export type Caller = { readonly process: LibraryProcess; readonly client: Client };

/** Makes one call. It returns the new value, or undefined if its condition has failed. */
type Addition = (options: RequestOptions) => Promise<number | undefined>;

/** Chooses a call that adds one to `key`, and makes the read that its condition needs. */
export async function prepareAddition(caller: Caller, key: string): Promise<Addition> {
  const { process, client } = caller;
  const roll = process.prng.between(0, 1);
  if (roll < 0.45) return async (options) => (await client.increment(key, 1, options)).value;
  if (roll < 0.6) return await prepareConditionalWrite(caller, key);
  const ttls = process.prng.pick([0, 0, 0, 0.05, 0.05, 2]);
  const change = (count = 0): number | Promise<number> =>
    ttls === 0 ? count + 1 : process.sleep(ttls).then(() => count + 1);
  return (options) => client.update(key, change, options);
}

async function prepareConditionalWrite(
  { process, client }: Caller,
  key: string,
): Promise<Addition> {
  const { prng } = process;
  // The condition makes even a stale read safe.
  const read = prng.pick([undefined, 'stale'] as const);
  const current = await process.insist(() => client.get<number>(key, { read }));
  const value = (current.value ?? 0) + 1;
  const expect = current.found
    ? prng.pick([{ rev: current.rev }, { value: current.value }])
    : ({ absent: true } as const);
  // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
  const txn = { if: [{ key, expect }], then: [{ op: 'put', key, value }] } as const;
  return async (options) => {
    const isWritten = prng.happens(0.5)
      ? (await client.cas(key, expect, value, options)).swapped
      : (await client.txn(txn, options)).succeeded;
    return isWritten ? value : undefined;
  };
}

/** Reads a counter with any of the calls that must see every write that has returned. */
export async function readCounter({ process, client }: Caller, key: string): Promise<number> {
  const { prng, sim } = process;
  const read = sim.plan.clients.hasLeaseReads && prng.happens(0.3) ? 'lease' : undefined;
  const call = prng.pick<() => Promise<unknown>>([
    async () => (await client.get(key, { read })).value,
    async () => (await client.range(key, `${key}!`, { read })).entries[0]?.value,
    async () => (await client.prefix(key, { read })).entries.find((it) => it.key === key)?.value,
    () => client.update(key, () => undefined),
  ]);
  return Number((await process.insist(call)) ?? 0);
}

/** Checks that `update` keeps a counter attached to its lease, so that both end together. */
export async function checkLeasedCounter({ process, client }: Caller, key: string): Promise<void> {
  const { lease } = await client.grantLease(process.sessionTtlMs);
  await client.put(key, 1, { lease });
  await client.update<number>(key, (count) => count && count + 1);
  await client.renewLease(lease);
  const isListed = (await client.listLeases()).some((it) => it.lease === lease);
  // This call fails if the lease has expired, so its success shows that the list had to include it.
  const { keys } = await client.leaseInfo(lease);
  invariant(isListed, `the list of leases omitted lease ${lease}`);
  invariant(keys.includes(key), `an update detached ${key} from lease ${lease}`);
  await client.revokeLease(lease);
  invariant(!(await client.get(key)).found, `${key} outlived lease ${lease}`);
}

/**
 * Checks that a client reads a record whose write it has not awaited, and that exactly one of several
 * clients replaces that record when all of them expect it by value.
 */
export async function checkRecordSwap(callers: readonly Caller[], key: string): Promise<void> {
  const value = { owners: [] };
  const { client } = callers[0] as Caller;
  const [, { found }] = await Promise.all([client.put(key, value), client.get(key)]);
  invariant(found, `a get overtook the same client's put of ${key}`);
  const swaps = callers.map(({ client }, i) => client.cas(key, { value }, { owners: [i] }));
  const { length } = (await Promise.all(swaps)).filter(({ swapped }) => swapped);
  invariant(length === 1, `${length} clients replaced the same record in ${key}`);
}
