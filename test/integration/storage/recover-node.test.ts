import type { ExecutionContext } from 'ava';
import test from 'ava';
import { flipDiskBit } from '../../sim/env/disk-images.ts';
import { FileTables } from '../../sim/env/file-tables.ts';
import { runLength } from '../../support/run-length.ts';
import { type Crash, kills, powerCuts } from '../../verification/crash-states/faults.ts';
import { createDisks, type NodeDisks, NodeProcess, restarted } from './node-fixture.ts';

/**
 * Returns disks with snapshots at 20 and 40, entries up to 50, and a log compacted up to `base`.
 */
async function withTwoSnapshots(base: number): Promise<NodeDisks> {
  const disks = createDisks();
  const node = await NodeProcess.start(disks);
  await node.store(20);
  await node.snapshot();
  await node.store(40);
  await node.snapshot();
  await node.store(50);
  if (base > 0) await node.compact(base);
  await node.log.store.close();
  return restarted(disks);
}

/** Returns the disks after a power failure, which loses the database. */
function withoutDatabase(disks: NodeDisks): NodeDisks {
  return { ...disks, tables: new FileTables() };
}

/** Flips a bit in the content of the newest snapshot. */
function corruptNewest({ snapshots }: NodeDisks): void {
  const [newest] = snapshots.names
    .filter((name) => name.endsWith('.snapshot'))
    .sort()
    .reverse();
  flipDiskBit(snapshots, newest as string, 100, 3);
}

test('recovery falls back to the previous snapshot when the newest is damaged and the log reaches back to it', async (t) => {
  const disks = withoutDatabase(await withTwoSnapshots(20));
  corruptNewest(disks);
  const node = await NodeProcess.start(disks);
  t.is(node.stateMachine.applied, 20);
  t.is(await node.findProblem(50), null);
  t.regex(node.recovered.notes.join(), /its content is damaged/);
  t.is(node.recovered.snapshots.newest?.index, 20);
});

test('recovery finishes installing a received snapshot after a crash at any stage', async (t) => {
  const leader = await NodeProcess.start(await withTwoSnapshots(40));
  for (const stage of ['received', 'log reset', 'installed'] as const) {
    const disks = createDisks();
    const node = await NodeProcess.start(disks);
    await node.store(5);
    await node.receive(leader);
    if (stage !== 'received') {
      const { newest } = leader.recovered.snapshots;
      const base = { index: newest?.index ?? 0, term: 1 };
      await node.log.store.commit([{ hard: null, entries: [], onPersisted: PERSIST_ACK, base }]);
    }
    if (stage === 'installed') await node.resetTo(leader);
    const next = restarted(disks);
    const restartedNode = await NodeProcess.start(next);
    t.is(await restartedNode.findProblem(40), null, stage);
    await restartedNode.store(45);
    t.is(await (await NodeProcess.start(restarted(next))).findProblem(45), null, stage);
  }
});

const PERSIST_ACK = { kind: 'LogPersisted', last: 40, term: 1, epoch: 1 } as const;

test('recovery ignores a received snapshot that was damaged before the log was reset', async (t) => {
  const leader = await NodeProcess.start(await withTwoSnapshots(40));
  const disks = createDisks();
  const node = await NodeProcess.start(disks);
  await node.store(5);
  await node.receive(leader);
  corruptNewest(disks);
  const restartedNode = await NodeProcess.start(restarted(disks));
  t.is(await restartedNode.findProblem(5), null);
  t.is(restartedNode.recovered.snapshot, null);
  t.is(restartedNode.recovered.snapshots.newest, null);
  // The leader can send the snapshot again.
  await restartedNode.installFrom(leader);
  t.is(restartedNode.recovered.snapshots.newest?.index, 40);
  t.is(restartedNode.stateMachine.applied, 40);
});

/** The number of crash states that are sampled per disk, evenly spread. */
const SAMPLES_MAX = 25;
/** A short run recovers from one in this many of the sampled states. */
const RECOVERY_STRIDE = runLength(11, 1);

/** A crash state, and the indexes at which its recovered log may end. */
type CrashCase = {
  readonly disks: NodeDisks;
  readonly lastIndexes: readonly number[];
  readonly description: string;
};

/**
 * Runs `work` in a node process. Collects the states that a kill or power failure could leave
 * before each operation on either disk, and at the end.
 */
async function crashAtEachStep(
  start: NodeDisks,
  lastIndexes: readonly number[],
  work: (node: NodeProcess) => Promise<void>,
): Promise<readonly CrashCase[]> {
  const crashCases: CrashCase[] = [];
  let isCollecting = false;
  const collectCrashes = (name: string): null => {
    if (isCollecting)
      for (const crash of enumerateCrashes(disks))
        crashCases.push({ ...crash, lastIndexes, description: `${name}, ${crash.description}` });
    return null;
  };
  const options = {
    fault: ({ kind, name }: { kind: string; name: string }) => collectCrashes(`${kind} ${name}`),
  };
  const disks: NodeDisks = {
    wal: start.wal.restart(options),
    snapshots: start.snapshots.restart(options),
    tables: start.tables,
  };
  const node = await NodeProcess.start(disks);
  await node.applyAll();
  isCollecting = true;
  await work(node);
  collectCrashes('the end');
  return crashCases;
}

function* enumerateCrashes({
  wal,
  snapshots,
  tables,
}: NodeDisks): Generator<{ disks: NodeDisks; description: string }> {
  const copy = new FileTables();
  copy.restore(tables.image());
  const [walCrash, snapshotsCrash] = [first(kills(wal, null)), first(kills(snapshots, null))];
  yield {
    disks: { wal: walCrash.start({}), snapshots: snapshotsCrash.start({}), tables: copy },
    description: 'killed',
  };
  const [logs, files] = [sample(powerCuts(wal)), sample(powerCuts(snapshots))];
  // Combine every sampled state of each disk with the first and last state of the other.
  for (const log of logs)
    for (const file of firstAndLast(files)) yield afterPowerFailure(log, file);
  for (const file of files)
    for (const log of firstAndLast(logs)) yield afterPowerFailure(log, file);
}

function afterPowerFailure(log: Crash, file: Crash): { disks: NodeDisks; description: string } {
  const disks = { wal: log.start({}), snapshots: file.start({}), tables: new FileTables() };
  return { disks, description: `log: ${log.describe()}; snapshots: ${file.describe()}` };
}

function first<T>(items: Iterable<T>): T {
  for (const crash of items) return crash;
  throw new Error('the iterable is empty');
}

/** Samples distinct crashes, including the first and the last. */
function sample(crashes: Iterable<Crash>): readonly Crash[] {
  const distinct = [...new Map([...crashes].map((crash) => [crash.key, crash])).values()];
  const step = Math.max(1, distinct.length / SAMPLES_MAX);
  const chosen = Array.from(
    { length: Math.min(distinct.length, SAMPLES_MAX) },
    (_, i) => distinct[Math.floor(i * step)] as Crash,
  );
  return [...new Set([...chosen, distinct.at(-1) as Crash])];
}

function firstAndLast(crashes: readonly Crash[]): readonly Crash[] {
  return [...new Set([crashes[0] as Crash, crashes.at(-1) as Crash])];
}

/** Recovers from the crash states, checks the contents, and checks that the node keeps working. */
async function recoverAll(t: ExecutionContext, crashCases: readonly CrashCase[]): Promise<void> {
  const selected = crashCases.filter((_, i) => i % RECOVERY_STRIDE === 0);
  for (const { disks, lastIndexes, description } of selected) {
    try {
      const node = await NodeProcess.start(disks);
      const { last } = node.log;
      t.true(lastIndexes.includes(last.index), `${description}: the log ends at ${last.index}`);
      t.is(await node.findProblem(last.index), null, description);
      await node.store(last.index + 1);
      await node.snapshot();
      await node.compact(last.index);
      const restartedNode = await NodeProcess.start({
        ...restarted(disks),
        tables: new FileTables(),
      });
      t.is(
        await restartedNode.findProblem(last.index + 1),
        null,
        `${description}, after a second restart`,
      );
    } catch (error) {
      return t.fail(`${description}: ${error}`);
    }
  }
}

async function populate(last: number, snapshotAt: readonly number[]): Promise<NodeDisks> {
  const disks = createDisks();
  const node = await NodeProcess.start(disks);
  for (const index of snapshotAt) {
    await node.store(index);
    await node.snapshot();
    await node.compact(index);
  }
  await node.store(last);
  return restarted(disks);
}

test('a node recovers from a crash at any point of a snapshot and compaction', async (t) => {
  const crashCases = await crashAtEachStep(await populate(24, [8]), [24], async (node) => {
    await node.snapshot();
    await node.compact(20);
    await node.compact(24);
  });
  t.true(crashCases.length > 100, `${crashCases.length}`);
  await recoverAll(t, crashCases);
});

test('a node recovers from a crash at any point of storing entries during a compaction', async (t) => {
  const crashCases = await crashAtEachStep(
    await populate(24, [8, 24]),
    [24, 25, 26],
    async (node) => {
      await Promise.all([node.store(26), node.compact(24)]);
    },
  );
  t.true(crashCases.length > 80, `${crashCases.length}`);
  await recoverAll(t, crashCases);
});

test('a node recovers from a crash at any point of receiving and installing a snapshot', async (t) => {
  const leader = await NodeProcess.start(await populate(40, [40]));
  for (const before of [await populate(6, []), await populate(24, [8, 20])]) {
    const { last } = (await NodeProcess.start(restarted(before))).log;
    const crashCases = await crashAtEachStep(before, [last.index, 40, 41], async (node) => {
      await node.installFrom(leader);
      await node.store(41);
    });
    t.true(crashCases.length > 200, `${crashCases.length}`);
    await recoverAll(t, crashCases);
  }
});
