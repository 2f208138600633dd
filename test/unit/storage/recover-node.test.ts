import type { ExecutionContext } from 'ava';
import test from 'ava';
import { MemoryTables } from '../../../lib/sim/env/tables-memory.ts';
import { type Crash, kills, powerCuts } from '../../verification/crash-states/faults.ts';
import { createDisks, type NodeDisks, NodeProcess, restarted } from './node-fixture.ts';

/**
 * Returns disks with snapshots at 20 and 40, entries up to 50, and a log compacted up to `base`.
 */
async function seasoned(base: number): Promise<NodeDisks> {
  const site = createDisks();
  const server = await NodeProcess.start(site);
  await server.store(20);
  await server.snapshot();
  await server.store(40);
  await server.snapshot();
  await server.store(50);
  if (base > 0) await server.compact(base);
  await server.log.store.close();
  return restarted(site);
}

/** Returns the disks after a power failure, which loses the database. */
function withoutDatabase(site: NodeDisks): NodeDisks {
  return { ...site, tables: new MemoryTables() };
}

/** Flips a bit in the content of the newest snapshot. */
function rotNewest({ snapshots }: NodeDisks): void {
  const [newest] = snapshots.names
    .filter((name) => name.endsWith('.snapshot'))
    .sort()
    .reverse();
  snapshots.flipBit(newest as string, 100, 3);
}

test('recovery falls back to the previous snapshot when the newest is damaged and the log reaches back to it', async (t) => {
  const site = withoutDatabase(await seasoned(20));
  rotNewest(site);
  const server = await NodeProcess.start(site);
  t.is(server.stateMachine.applied, 20);
  t.is(await server.findProblem(50), null);
  t.regex(server.recovered.notes.join(), /its content is damaged/);
  t.is(server.recovered.snapshots.newest?.index, 20);
});

test('recovery finishes installing a received snapshot after a crash at any stage', async (t) => {
  const leader = await NodeProcess.start(await seasoned(40));
  for (const stop of ['received', 'begun', 'installed'] as const) {
    const site = createDisks();
    const server = await NodeProcess.start(site);
    await server.store(5);
    await server.receive(leader);
    if (stop !== 'received') {
      const { newest } = leader.recovered.snapshots;
      const base = { index: newest?.index ?? 0, term: 1 };
      await server.log.store.commit([{ hard: null, entries: [], onPersisted: RECEIPT, base }]);
    }
    if (stop === 'installed') await server.resetTo(leader);
    const next = restarted(site);
    const again = await NodeProcess.start(next);
    t.is(await again.findProblem(40), null, stop);
    await again.store(45);
    t.is(await (await NodeProcess.start(restarted(next))).findProblem(45), null, stop);
  }
});

const RECEIPT = { kind: 'LogPersisted', last: 40, term: 1, epoch: 1 } as const;

test('recovery ignores a received snapshot that was damaged before the log was reset', async (t) => {
  const leader = await NodeProcess.start(await seasoned(40));
  const site = createDisks();
  const server = await NodeProcess.start(site);
  await server.store(5);
  await server.receive(leader);
  rotNewest(site);
  const again = await NodeProcess.start(restarted(site));
  t.is(await again.findProblem(5), null);
  t.is(again.recovered.snapshot, null);
  t.is(again.recovered.snapshots.newest, null);
  // The leader can send the snapshot again.
  await again.installFrom(leader);
  t.is(again.recovered.snapshots.newest?.index, 40);
  t.is(again.stateMachine.applied, 40);
});

/** The number of crash states that are sampled per disk, evenly spread. */
const CUTS_MAX = 25;

/** A crash state, and the indexes at which its recovered log may end. */
type Found = {
  readonly site: NodeDisks;
  readonly lasts: readonly number[];
  readonly describe: string;
};

/**
 * Runs `work` in a node process. Collects the states that a kill or power failure could leave
 * before each operation on either disk, and at the end.
 */
async function cutAtEachStep(
  start: NodeDisks,
  lasts: readonly number[],
  work: (server: NodeProcess) => Promise<void>,
): Promise<readonly Found[]> {
  const found: Found[] = [];
  let isCut = false;
  const cut = (name: string): null => {
    if (isCut)
      for (const one of crashesOf(site))
        found.push({ ...one, lasts, describe: `${name}, ${one.describe}` });
    return null;
  };
  const options = {
    fault: ({ kind, name }: { kind: string; name: string }) => cut(`${kind} ${name}`),
  };
  const site: NodeDisks = {
    wal: start.wal.restart(options),
    snapshots: start.snapshots.restart(options),
    tables: start.tables,
  };
  const server = await NodeProcess.start(site);
  await server.applyAll();
  isCut = true;
  await work(server);
  cut('the end');
  return found;
}

function* crashesOf({
  wal,
  snapshots,
  tables,
}: NodeDisks): Generator<{ site: NodeDisks; describe: string }> {
  const copy = new MemoryTables();
  copy.restore(tables.image());
  const [a, b] = [first(kills(wal, null)), first(kills(snapshots, null))];
  yield { site: { wal: a.start({}), snapshots: b.start({}), tables: copy }, describe: 'killed' };
  const [logs, files] = [spread(powerCuts(wal)), spread(powerCuts(snapshots))];
  // Combine every sampled state of each disk with the first and last state of the other.
  for (const log of logs) for (const file of ends(files)) yield lost(log, file);
  for (const file of files) for (const log of ends(logs)) yield lost(log, file);
}

function lost(log: Crash, file: Crash): { site: NodeDisks; describe: string } {
  const site = { wal: log.start({}), snapshots: file.start({}), tables: new MemoryTables() };
  return { site, describe: `log: ${log.describe()}; snapshots: ${file.describe()}` };
}

function first<T>(all: Iterable<T>): T {
  for (const one of all) return one;
  throw new Error('the iterable is empty');
}

/** Samples distinct crashes, including the first and the last. */
function spread(crashes: Iterable<Crash>): readonly Crash[] {
  const all = [...new Map([...crashes].map((crash) => [crash.key, crash])).values()];
  const step = Math.max(1, all.length / CUTS_MAX);
  const chosen = Array.from(
    { length: Math.min(all.length, CUTS_MAX) },
    (_, i) => all[Math.floor(i * step)] as Crash,
  );
  return [...new Set([...chosen, all.at(-1) as Crash])];
}

function ends(crashes: readonly Crash[]): readonly Crash[] {
  return [...new Set([crashes[0] as Crash, crashes.at(-1) as Crash])];
}

/** Recovers from each crash state, checks the contents, and checks that the node keeps working. */
async function recoverAll(t: ExecutionContext, all: readonly Found[]): Promise<void> {
  for (const { site, lasts, describe } of all) {
    try {
      const server = await NodeProcess.start(site);
      const { last } = server.log;
      t.true(lasts.includes(last.index), `${describe}: the log ends at ${last.index}`);
      t.is(await server.findProblem(last.index), null, describe);
      await server.store(last.index + 1);
      await server.snapshot();
      await server.compact(last.index);
      const again = await NodeProcess.start({ ...restarted(site), tables: new MemoryTables() });
      t.is(await again.findProblem(last.index + 1), null, `${describe}, after a second restart`);
    } catch (reason) {
      return t.fail(`${describe}: ${reason}`);
    }
  }
}

async function grown(last: number, snapshotAt: readonly number[]): Promise<NodeDisks> {
  const site = createDisks();
  const server = await NodeProcess.start(site);
  for (const index of snapshotAt) {
    await server.store(index);
    await server.snapshot();
    await server.compact(index);
  }
  await server.store(last);
  return restarted(site);
}

test('a node recovers from a crash at any point of a snapshot and compaction', async (t) => {
  const found = await cutAtEachStep(await grown(24, [8]), [24], async (server) => {
    await server.snapshot();
    await server.compact(20);
    await server.compact(24);
  });
  t.true(found.length > 100, `${found.length}`);
  await recoverAll(t, found);
});

test('a node recovers from a crash at any point of storing entries during a compaction', async (t) => {
  const found = await cutAtEachStep(await grown(24, [8, 24]), [24, 25, 26], async (server) => {
    await Promise.all([server.store(26), server.compact(24)]);
  });
  t.true(found.length > 80, `${found.length}`);
  await recoverAll(t, found);
});

test('a node recovers from a crash at any point of receiving and installing a snapshot', async (t) => {
  const leader = await NodeProcess.start(await grown(40, [40]));
  for (const before of [await grown(6, []), await grown(24, [8, 20])]) {
    const { last } = (await NodeProcess.start(restarted(before))).log;
    const found = await cutAtEachStep(before, [last.index, 40, 41], async (server) => {
      await server.installFrom(leader);
      await server.store(41);
    });
    t.true(found.length > 200, `${found.length}`);
    await recoverAll(t, found);
  }
});
