import test from 'ava';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { MemoryTables, openInMemory } from '../../../lib/sim/env/tables-memory.ts';
import { encodeTrailer, FOOTER_BYTES, snapshotName } from '../../../lib/storage/snapshot/format.ts';
import { openSnapshots } from '../../../lib/storage/snapshot/store.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { LIMITS } from '../kv/state-machine-fixture.ts';
import {
  applyUpTo,
  CLUSTER,
  createNode,
  initialConfiguration,
  KINDS,
  MEMBERS,
  openNode,
  type SnapshotNode,
  send,
  snapshotAt,
  transferSnapshot,
} from './snapshot-fixture.ts';

for (const kind of KINDS) {
  test(`S23: what a snapshot is installed to is as what it was taken of, ${kind}`, async (t) => {
    const from = await createNode(t, kind);
    const to = await createNode(t, kind);
    const snapshot = await snapshotAt(from, 700);
    t.deepEqual(snapshot.configuration, MEMBERS);
    t.deepEqual([snapshot.index, snapshot.term, snapshot.rev], [700, 1, from.stateMachine.rev]);

    // what the other one has applied does not matter, and it goes on from there
    applyUpTo(to.stateMachine, 30);
    t.is(await transferSnapshot(from, to, snapshot), 'complete');
    t.is(to.stateMachine.digest(), from.stateMachine.digest());
    for (const { stateMachine } of [from, to]) applyUpTo(stateMachine, 900);
    t.is(to.stateMachine.digest(), from.stateMachine.digest());
    t.is(to.stateMachine.rev, from.stateMachine.rev);
    await from.stateMachine.close();
    await to.stateMachine.close();
  });

  test(`S21: entries go on being applied while the state is copied, ${kind}`, async (t) => {
    const from = await createNode(t, kind);
    applyUpTo(from.stateMachine, 500);
    const digest = from.stateMachine.digest();
    const taking = from.snapshots.create(initialConfiguration);
    let isTaken = false;
    void taking.then(() => {
      isTaken = true;
    });
    const before = from.stateMachine.applied;
    while (!isTaken) {
      const next = from.stateMachine.applied + 1;
      from.stateMachine.apply(generatedEntries(next, next));
      await new Promise((resolve) => setImmediate(resolve));
    }
    const snapshot = await taking;
    t.true(snapshot !== null && snapshot.index >= before);
    const to = await createNode(t, kind);
    if (snapshot) t.is(await transferSnapshot(from, to, snapshot), 'complete');
    const same = await createNode(t, 'in memory');
    applyUpTo(same.stateMachine, to.stateMachine.applied);
    t.is(to.stateMachine.digest(), same.stateMachine.digest());
    if (snapshot?.index === 500) t.is(to.stateMachine.digest(), digest);
    await from.stateMachine.close();
    await to.stateMachine.close();
  });

  test(`S15: a snapshot that was received in part goes on after a restart, ${kind}`, async (t) => {
    const from = await createNode(t, kind);
    const to = await createNode(t, kind);
    const older = await snapshotAt(from, 200);
    const half = await to.snapshots.receive(older);
    await send(from.snapshots, older, half, 1000, older.bytes / 2);
    await half.suspend();

    const again = await openNode(to.disk, to.stateMachine);
    const receiving = await again.snapshots.receive(older);
    t.true(receiving.offset >= older.bytes / 2 && receiving.offset < older.bytes);
    await send(from.snapshots, older, receiving, 1000);
    t.is(await receiving.finish(), 'complete');
    t.deepEqual(again.snapshots.newest, older);

    // one that is there is not asked for again
    t.is((await again.snapshots.receive(older)).offset, older.bytes);
    await from.stateMachine.close();
    await to.stateMachine.close();
  });
}

test('D21: a snapshot that arrives otherwise than it left is dropped, and can be sent anew', async (t) => {
  const from = await createNode(t, 'in memory');
  const to = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(from, 200);
  const receiving = await to.snapshots.receive(snapshot);
  const bytes = Buffer.from((await from.snapshots.read(snapshot, 0, snapshot.bytes)) ?? []);
  bytes[700] = (bytes[700] as number) ^ 1;
  await receiving.write(bytes);
  t.is(await receiving.finish(), 'damaged');
  t.is(to.snapshots.newest, null);
  t.is(await transferSnapshot(from, to, snapshot), 'complete');
});

test('one of another cluster, configuration or term does not pass for it', async (t) => {
  const from = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(from, 200);
  const others = [
    { ...snapshot, term: 2 },
    { ...snapshot, index: 201 },
    { ...snapshot, rev: 7 },
    { ...snapshot, configuration: { ...MEMBERS, voters: [1] } },
  ];
  for (const other of others) {
    const to = await createNode(t, 'in memory');
    const receiving = await to.snapshots.receive(other);
    await send(from.snapshots, snapshot, receiving);
    t.is(await receiving.finish(), 'damaged');
  }
  const disk = new MemoryDisk();
  const { snapshots } = await openSnapshots(disk, 'another');
  const receiving = await snapshots.receive(snapshot);
  await send(from.snapshots, snapshot, receiving);
  t.is(await receiving.finish(), 'damaged');
});

test('S26: what names the entry of its configuration arrives and is opened with it', async (t) => {
  const from = await createNode(t, 'in memory');
  const to = await createNode(t, 'in memory');
  const configuration = { ...MEMBERS, version: 2 };
  const snapshot = await snapshotAt(from, 200, () => ({ index: 150, configuration }));
  t.is(snapshot.configurationIndex, 150);
  t.is(await transferSnapshot(from, to, snapshot), 'complete');
  for (const { disk } of [from, to]) {
    const { snapshots } = await openSnapshots(disk, CLUSTER);
    t.deepEqual(snapshots.newest, snapshot);
  }
  const other = await createNode(t, 'in memory');
  const receiving = await other.snapshots.receive({ ...snapshot, configurationIndex: 149 });
  await send(from.snapshots, snapshot, receiving);
  t.is(await receiving.finish(), 'damaged', 'another entry does not pass for it');
});

test('S26: what names none is written as by a program that knows no versions', (t) => {
  const snapshot = { index: 9, term: 2, configuration: MEMBERS, rev: 4, bytes: 5 };
  const label = { cluster: 'test', snapshot, chunkChecksums: [77], isReceived: false };
  const { bytes } = encodeTrailer(label);
  t.is(bytes.subarray(4, -FOOTER_BYTES).toString(), DESCRIPTION_OF_OLDER);
  t.is(formatIn(bytes), 1);
  const named = encodeTrailer({ ...label, snapshot: { ...snapshot, configurationIndex: 3 } });
  t.is(formatIn(named.bytes), 2);
});

/** Where docs/durability.md says that it stands. */
function formatIn(bytes: Buffer): number {
  return bytes.readUInt32LE(bytes.length - FOOTER_BYTES + 8);
}

const DESCRIPTION_OF_OLDER =
  '{"cluster":"test","index":9,"term":2,"rev":4,"bytes":5,"configuration":{"voters":[1,2,3],"outgoing":[],"learners":[],"promoting":[],"members":[]}}';

test('the newest stays, the one before it as long as the log goes on from it, and what is sent', async (t) => {
  const server = await createNode(t, 'in memory');
  const { disk, snapshots } = server;
  const first = await snapshotAt(server, 10);
  const release = snapshots.pin(first);
  const second = await snapshotAt(server, 20);
  const third = await snapshotAt(server, 30);
  const there = async () => [...(await disk.list())].sort();
  t.deepEqual(await there(), [first, second, third].map(snapshotName));
  t.truthy(await snapshots.read(first, 0, 10));
  release();
  await snapshots.setLogBase(20);
  t.deepEqual(await there(), [second, third].map(snapshotName));
  t.is(await snapshots.read(first, 0, 10), null);
  await snapshots.setLogBase(21);
  t.deepEqual(await there(), [snapshotName(third)]);
});

test('D21: rot is found when a snapshot is read, and it is no snapshot any more', async (t) => {
  const server = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(server, 100);
  (server.disk as MemoryDisk).flipBit(snapshotName(snapshot), 500, 3);
  t.is(await server.snapshots.read(snapshot, 0, 100), null);
  t.is(server.snapshots.newest, null);
  await t.throwsAsync(server.snapshots.install(snapshot), {
    instanceOf: StorageError,
    message: /is damaged/,
  });
  t.is(server.stateMachine.applied, 100);
  // the state machine is all right, so there can be another
  t.deepEqual(await server.snapshots.create(initialConfiguration), snapshot);
  t.truthy(await server.snapshots.read(snapshot, 0, 100));
});

test('a directory of snapshots is opened as it was left; what is of no use is told', async (t) => {
  const server = await createNode(t, 'in memory');
  const disk = server.disk as MemoryDisk;
  const first = await snapshotAt(server, 10);
  const second = await snapshotAt(server, 20);
  const third = await snapshotAt(server, 30);
  t.deepEqual(second, { ...second, index: 20 });
  disk.flipBit(snapshotName(third), disk.sizeOf(snapshotName(third)) - 50, 1);
  for (const name of ['taking.tmp', 'notes.txt']) await disk.create(name);
  const { snapshots, notes } = await openSnapshots(disk, CLUSTER);
  t.deepEqual(snapshots.newest, second);
  t.false((await disk.list()).includes('taking.tmp'));
  t.is(notes.length, 2);
  t.regex(notes.join('\n'), /notes.txt: not a file of this program/);
  t.regex(notes.join('\n'), /of no use: its description is damaged/);
  t.is(await snapshots.read(first, 0, 1), null);

  // with the next one, what says nothing goes
  snapshots.attach(server.stateMachine);
  applyUpTo(server.stateMachine, 40);
  const fourth = await snapshots.create(initialConfiguration);
  t.true(fourth !== null && (await disk.list()).includes(snapshotName(fourth)));
  t.false((await disk.list()).includes(snapshotName(third)));

  const other = await openSnapshots(disk, 'another');
  t.is(other.snapshots.newest, null);
  t.regex(other.notes.join('\n'), /of no use: it is of cluster "test"/);
});

test('S18: of two snapshots that come in the newest counts, whichever is whole first', async (t) => {
  const from = await createNode(t, 'in memory');
  const older = await snapshotAt(from, 200);
  const release = from.snapshots.pin(older);
  const newer = await snapshotAt(from, 400);
  const to = await createNode(t, 'in memory');
  t.is(await transferSnapshot(from, to, newer), 'complete');
  const late = await to.snapshots.receive(older);
  await send(from.snapshots, older, late);
  t.is(await late.finish(), 'complete');
  t.deepEqual(to.snapshots.newest, newer);
  release();
});

test('what is yet to be installed stays, however many newer ones come', async (t) => {
  const from = await createNode(t, 'in memory');
  const to = await createNode(t, 'in memory');
  const all: Snapshot[] = [];
  for (const index of [100, 200, 300]) {
    const snapshot = await snapshotAt(from, index);
    const receiving = await to.snapshots.receive(snapshot);
    await send(from.snapshots, snapshot, receiving);
    await receiving.finish();
    await to.snapshots.setLogBase(index);
    all.push(snapshot);
  }
  const there = async () => [...(await to.disk.list())].sort();
  t.deepEqual(await there(), all.map(snapshotName));
  await to.snapshots.install(all[1] as Snapshot);
  await to.snapshots.setLogBase(300);
  t.deepEqual(await there(), all.slice(2).map(snapshotName));
});

test('a disk that is full leaves all as it was', async (t) => {
  const tables = new MemoryTables();
  const machine = openInMemory(tables, LIMITS);
  const disk = new MemoryDisk({ fault: ({ kind }) => (kind === 'write' ? 'full' : null) });
  const server: SnapshotNode = await openNode(disk, machine);
  applyUpTo(machine, 300);
  const refused = await t.throwsAsync(server.snapshots.create(initialConfiguration));
  t.is((refused as StorageError).code, 'FULL');
  t.deepEqual(disk.names, []);
  t.is(server.snapshots.newest, null);
});

test('rule 9: a snapshot that goes on after a failed sync is durable in all of its parts', async (t) => {
  const from = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(from, 100);
  const machine = openInMemory(new MemoryTables(), LIMITS);
  // the kernel gives up what it could not write, and shows it all the same
  const disk = new MemoryDisk({ fault: ({ kind }) => (kind === 'sync' ? 'lie' : null) });
  const receiving = await (await openNode(disk, machine)).snapshots.receive(snapshot);
  await send(from.snapshots, snapshot, receiving);
  await t.throwsAsync(receiving.finish(), { instanceOf: StorageError });

  const next = disk.restart({});
  const again = await (await openNode(next, machine)).snapshots.receive(snapshot);
  t.is(again.offset, snapshot.bytes);
  t.is(await again.finish(), 'complete');
  const powerCut = next.crash(() => 0, { kept: 0, torn: 0 });
  t.deepEqual((await openNode(powerCut, machine)).snapshots.newest, snapshot);
});
