/** Two clients that share locks, an election and leases. */
import assert from 'node:assert/strict';
import { connect } from 'raftmq';
import { startNode } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, times, until } from './support.ts';

const data = createDirectory();
const node = await startNode({ data });
const client = connect({ data, timeoutMs: LIMIT_MS });
const other = connect({ data, timeoutMs: LIMIT_MS });
const options = { ttlMs: LIMIT_MS };

async function countKeys(name: string): Promise<number> {
  return (await client.prefix(`locks/${name}/`)).entries.length;
}

await check('a contended lock has one holder at a time, with increasing fences', async () => {
  const fences: number[] = [];
  const turns = times(20, async (i) => {
    const caller = i % 2 === 0 ? client : other;
    const lock = await caller.lock('stock', options);
    fences.push(lock.fence);
    const { value } = await caller.get('stock');
    await caller.put('stock', Number(value ?? 0) + 1);
    await lock.release();
  });
  await Promise.all(turns);
  assert.equal((await client.get('stock')).value, 20);
  assert.deepEqual(
    fences,
    [...new Set(fences)].sort((a, b) => a - b),
  );
  await until(async () => (await countKeys('stock')) === 0);
});

await check('waiters that give up or close their client leave the queue', async () => {
  const lock = await client.lock('report', options);
  const leaving = connect({ data, timeoutMs: LIMIT_MS });
  const closed = assert.rejects(leaving.lock('report', options), { code: 'CLOSED' });
  await until(async () => (await countKeys('report')) === 2);
  const last = other.lock('report', options);
  await assert.rejects(other.lock('report', { ...options, timeoutMs: 100 }), { code: 'TIMEOUT' });
  await leaving.close();
  await closed;
  assert.equal(await other.tryLock('report', options), null);
  await lock.release();
  await (await last).release();
});

await check('deleting the key of a holder passes the lock on, and fails its guard', async () => {
  const stuck = await client.lock('import', options);
  const next = other.lock('import', options);
  await until(async () => (await countKeys('import')) === 2);
  await other.delete(stuck.key);
  const lock = await next;
  await until(() => stuck.signal.aborted);
  const then = [{ op: 'put', key: 'imported', value: true }] as const;
  assert.equal((await client.txn({ if: [stuck.guard], then })).succeeded, false);
  assert.equal((await other.txn({ if: [lock.guard], then })).succeeded, true);
  await lock.release();
});

await check('an observer sees each leader of an election', async () => {
  const [first, second] = [client.election('cron'), other.election('cron')];
  const leaders = other.election('cron').observe()[Symbol.asyncIterator]();
  const expectLeader = async (name: string | undefined): Promise<void> =>
    assert.equal((await leaders.next()).value?.value, name);
  await expectLeader(undefined);
  await first.campaign('host-1', options);
  await expectLeader('host-1');
  await first.proclaim('host-1:8080');
  await expectLeader('host-1:8080');
  const campaign = second.campaign('host-2', options);
  await until(async () => (await client.prefix('elections/cron/')).entries.length === 2);
  await first.resign();
  await campaign;
  await expectLeader('host-2');
  await leaders.return?.();
});

await check('a revoked lease ends alone, and the others of its client are renewed', async () => {
  const [revoked, kept] = await Promise.all([other.lease(15_000), other.lease(15_000)]);
  await client.put('online/ada', true, { lease: kept.id });
  await client.revokeLease(revoked.id);
  // The client learns of it from its next renewal, by which time both leases are due.
  await until(() => revoked.signal.aborted);
  assert.equal(kept.signal.aborted, false);
  assert.equal((await client.get('online/ada')).found, true);
  await kept.close();
  assert.equal((await client.get('online/ada')).found, false);
});

await Promise.all([client.close(), other.close()]);
await node.stop();
