import assert from 'node:assert/strict';
import { ONCE_WINDOW_MS } from '../../../../../lib/kv/queues/tables/once-keys.ts';
import { type KvStateMachine, openKvStateMachine } from '../../../../../lib/kv/state-machine.ts';
import { FEATURES, NEWEST_VERSION } from '../../../../../lib/raft/membership/cluster-version.ts';
import { MemoryTables } from '../../../../../lib/sim/env/tables-memory.ts';
import { derivePrng } from '../../../../../lib/sim/prng.ts';
import { apply, LIMITS, measure, openSession, put, type TestRequest, txn } from '../kv-driver.ts';
import { QueueDriver } from '../queue-driver.ts';
import { Leader } from './leader.ts';
import { FREE_REPLY_BYTES, recount } from './recount.ts';
import { createMemorySource, type DatabaseSource } from './source.ts';
import { KEYS, passTime, QUEUES, Workload } from './workload.ts';

const WRITES = 300;
const UPGRADE_WRITE = 90;
const QUOTA_BYTES = 3000;

/**
 * Checks that the stored total equals a recount, also after a restart, that a dry run predicts each
 * change of it and has no effect, and that a client can free all of it.
 *
 * @throws {AssertionError}
 */
export async function checkStoredBytes(
  seed: number,
  source: DatabaseSource = createMemorySource(),
): Promise<void> {
  const random = derivePrng(seed, 'stored bytes');
  // Half of the runs start with the jobs of an earlier cluster version.
  const firstVersion = seed % 2 === 0 ? NEWEST_VERSION : FEATURES.jobKeys;
  const leader = await Leader.open(source, firstVersion);
  try {
    const hog = fillReplyAllowance(leader.machine);
    const workload = new Workload(random, leader.machine, firstVersion);
    for (let i = 0; i < WRITES; i += 1) {
      if (i % 100 === 99) await leader.restart();
      const { machine } = leader;
      if (i === UPGRADE_WRITE) workload.upgrade(machine);
      if (random.happens(0.05)) passTime(machine, random.pick([700, 700, ONCE_WINDOW_MS / 2]));
      const isForHistory = i > WRITES / 2 && random.happens(0.3);
      const write = isForHistory ? workload.nextForHistory(machine) : workload.next(machine);
      const [before, digest] = [leader.storedBytes, i % 10 === 0 && machine.digest()];
      const { growth } = measure(machine, write);
      if (digest) assert.equal(machine.digest(), digest, `a dry run of ${write.op} had an effect`);
      apply(machine, write);
      assert.equal(leader.storedBytes, recount(machine), `the total is wrong after ${write.op}`);
      assert.equal(growth, leader.storedBytes - before, `the dry run of ${write.op} is wrong`);
    }
    freeEverything(leader, [hog, workload.session], workload.lease);
  } finally {
    await leader.close();
  }
}

/** Caches a reply that is so large that all further large replies count. Returns its session. */
function fillReplyAllowance(machine: KvStateMachine): number {
  const session = openSession(machine, 31_536_000_000);
  const pop = txn(
    [],
    [
      { op: 'get', key: 'large' },
      { op: 'delete', key: 'large' },
    ],
  );
  apply(machine, put('large', Buffer.alloc(FREE_REPLY_BYTES + 256)), { ...pop, session, seq: 1 });
  return session;
}

function freeEverything(leader: Leader, sessions: readonly number[], lease: number): void {
  const { machine } = leader;
  apply(
    machine,
    ...KEYS.map((key) => ({ op: 'delete', key })),
    ...QUEUES.map((queue) => ({ op: 'queue.delete', queue })),
    ...sessions.map((session) => ({ op: 'session.close', session })),
    { op: 'lease.revoke', lease },
  );
  assert.equal(leader.storedBytes, 0, 'the total is not 0 after everything was deleted');
  // The rows of completed jobs go with the next clock entry.
  if (machine.context.database.queues.tasks.count > 0) passTime(machine, 0);
  const driver = new QueueDriver(machine);
  // The row of the counters remains.
  const rows = driver.countRows('queues') - 1 + driver.countRows('jobs');
  assert.equal(rows, 0, 'deleted queues have left rows behind');
}

/** How often the admission check saw each outcome. */
export type AdmissionCounts = Record<'acceptedAtQuota' | 'NO_SPACE' | 'BUSY', number>;

/**
 * Offers writes close to a quota, often before the earlier ones are applied, and checks that exactly
 * those are admitted that fit or do not grow, apart from those that running jobs cover. A second
 * database that applies each write at once provides the real growth.
 *
 * @throws {AssertionError}
 */
export async function checkAdmission(
  seed: number,
  source: DatabaseSource = createMemorySource(),
): Promise<AdmissionCounts> {
  const random = derivePrng(seed, 'admission');
  const leader = await Leader.open(source);
  const counts = { acceptedAtQuota: 0, NO_SPACE: 0, BUSY: 0 };
  try {
    const workload = new Workload(random, leader.machine, NEWEST_VERSION);
    // In half of the runs, the quota was lowered below the stored data.
    for (let i = 0; i < (seed % 2) * 40; i += 1)
      apply(leader.machine, workload.next(leader.machine));
    await leader.machine.managedStorage?.flush();
    let ahead = copyOf(leader.machine);
    leader.lead(QUOTA_BYTES);
    for (let i = 0; i < WRITES; i += 1) {
      if (random.happens(0.3)) leader.applyPending(random.pick([1, leader.pending.length]));
      if (random.happens(0.1)) leader.now += 2000;
      const write = workload.next(leader.machine);
      const next = copyOf(ahead);
      apply(next, write);
      const [before, after] = [recount(ahead), recount(next)];
      const outcome = checkDecision(leader, write, before, after);
      if (outcome === null) ahead = next;
      else counts[outcome] += 1;
      if (outcome === null && after > QUOTA_BYTES - 300) counts.acceptedAtQuota += 1;
    }
    return counts;
  } finally {
    await leader.close();
  }
}

function checkDecision(
  leader: Leader,
  write: TestRequest,
  before: number,
  after: number,
): 'NO_SPACE' | 'BUSY' | null {
  const isIdle = leader.pending.length === 0;
  const code = leader.offer(write)?.code ?? null;
  const change = `a ${write.op} that takes the total from ${before} to ${after} bytes`;
  const limit = isProducer(write) ? 0.9 * QUOTA_BYTES : QUOTA_BYTES;
  if (after <= Math.max(before, limit)) assert.equal(code, null, `${change} got ${code}`);
  else if (code === null) assert.ok(mayBorrow(leader, write, after - before), `${change} got null`);
  else assert.ok(code === 'NO_SPACE' || (code === 'BUSY' && !isIdle), `${change} got ${code}`);
  return code as 'NO_SPACE' | 'BUSY' | null;
}

/** The scenarios in scripted/backlog.ts check the sum of such writes, and when they must be admitted. */
function mayBorrow({ machine }: Leader, { op }: TestRequest, growth: number): boolean {
  const running = machine.queues?.sizes.running ?? 0;
  if (op === 'lock.join') return running > 0 && growth <= Math.max(running, 256);
  return op !== 'queue.release' && growth <= running;
}

function isProducer(write: TestRequest): boolean {
  const steps = [write, write['then'] ?? [], write['else'] ?? []].flat() as TestRequest[];
  const has = (op: string): boolean => steps.some((step) => step.op === op);
  return has('queue.publish') && !has('queue.ack');
}

function copyOf(machine: KvStateMachine): KvStateMachine {
  const tables = new MemoryTables();
  for (const name of TABLES) {
    const [source, target] = [machine.context.tables.open(name), tables.open(name)];
    tables.transaction(() => {
      for (const { key, value } of source.rows(null, null)) target.put(key, value);
    });
  }
  return openKvStateMachine(tables, LIMITS);
}

const TABLES = ['keys', 'meta', 'deadlines', 'leases', 'leased', 'sessions', 'queues', 'jobs'];
