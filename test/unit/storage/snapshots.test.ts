import test from 'ava';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { MemoryTables, openInMemory } from '../../../lib/sim/env/tables-memory.ts';
import { END_BYTES, encodeLabel, snapshotName } from '../../../lib/storage/snapshot/format.ts';
import { openSnapshots } from '../../../lib/storage/snapshot/store.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { LIMITS } from '../kv/state-machine-fixture.ts';
import {
  applyUpTo,
  CLUSTER,
  founding,
  handOver,
  KINDS,
  MEMBERS,
  newServer,
  type Server,
  send,
  serverOn,
  takeAt,
} from './snapshot-fixture.ts';

for (const kind of KINDS) {
  test(`S23: what a snapshot is installed to is as what it was taken of, ${kind}`, async (t) => {
    const from = await newServer(t, kind);
    const to = await newServer(t, kind);
    const snapshot = await takeAt(from, 700);
    t.deepEqual(snapshot.configuration, MEMBERS);
    t.deepEqual([snapshot.index, snapshot.term, snapshot.rev], [700, 1, from.machine.rev]);

    // what the other one has applied does not matter, and it goes on from there
    applyUpTo(to.machine, 30);
    t.is(await handOver(from, to, snapshot), 'complete');
    t.is(to.machine.digest(), from.machine.digest());
    for (const { machine } of [from, to]) applyUpTo(machine, 900);
    t.is(to.machine.digest(), from.machine.digest());
    t.is(to.machine.rev, from.machine.rev);
    await from.machine.close();
    await to.machine.close();
  });

  test(`S21: entries go on being applied while the state is copied, ${kind}`, async (t) => {
    const from = await newServer(t, kind);
    applyUpTo(from.machine, 500);
    const digest = from.machine.digest();
    const taking = from.snapshots.take(founding);
    let isTaken = false;
    void taking.then(() => {
      isTaken = true;
    });
    const before = from.machine.applied;
    while (!isTaken) {
      const next = from.machine.applied + 1;
      from.machine.apply(generatedEntries(next, next));
      await new Promise((resolve) => setImmediate(resolve));
    }
    const snapshot = await taking;
    t.true(snapshot !== null && snapshot.index >= before);
    const to = await newServer(t, kind);
    if (snapshot) t.is(await handOver(from, to, snapshot), 'complete');
    const same = await newServer(t, 'in memory');
    applyUpTo(same.machine, to.machine.applied);
    t.is(to.machine.digest(), same.machine.digest());
    if (snapshot?.index === 500) t.is(to.machine.digest(), digest);
    await from.machine.close();
    await to.machine.close();
  });

  test(`S15: a snapshot that was received in part goes on after a restart, ${kind}`, async (t) => {
    const from = await newServer(t, kind);
    const to = await newServer(t, kind);
    const older = await takeAt(from, 200);
    const half = await to.snapshots.receive(older);
    await send(from.snapshots, older, half, 1000, older.bytes / 2);
    await half.abandon();

    const again = await serverOn(to.disk, to.machine);
    const receiving = await again.snapshots.receive(older);
    t.true(receiving.offset >= older.bytes / 2 && receiving.offset < older.bytes);
    await send(from.snapshots, older, receiving, 1000);
    t.is(await receiving.finish(), 'complete');
    t.deepEqual(again.snapshots.newest, older);

    // one that is there is not asked for again
    t.is((await again.snapshots.receive(older)).offset, older.bytes);
    await from.machine.close();
    await to.machine.close();
  });
}

test('D21: a snapshot that arrives otherwise than it left is dropped, and can be sent anew', async (t) => {
  const from = await newServer(t, 'in memory');
  const to = await newServer(t, 'in memory');
  const snapshot = await takeAt(from, 200);
  const receiving = await to.snapshots.receive(snapshot);
  const bytes = Buffer.from((await from.snapshots.read(snapshot, 0, snapshot.bytes)) ?? []);
  bytes[700] = (bytes[700] as number) ^ 1;
  await receiving.write(bytes);
  t.is(await receiving.finish(), 'damaged');
  t.is(to.snapshots.newest, null);
  t.is(await handOver(from, to, snapshot), 'complete');
});

test('one of another cluster, configuration or term does not pass for it', async (t) => {
  const from = await newServer(t, 'in memory');
  const snapshot = await takeAt(from, 200);
  const others = [
    { ...snapshot, term: 2 },
    { ...snapshot, index: 201 },
    { ...snapshot, rev: 7 },
    { ...snapshot, configuration: { ...MEMBERS, voters: [1] } },
  ];
  for (const other of others) {
    const to = await newServer(t, 'in memory');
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
  const from = await newServer(t, 'in memory');
  const to = await newServer(t, 'in memory');
  const configuration = { ...MEMBERS, version: 2 };
  const snapshot = await takeAt(from, 200, () => ({ index: 150, configuration }));
  t.is(snapshot.configurationIndex, 150);
  t.is(await handOver(from, to, snapshot), 'complete');
  for (const { disk } of [from, to]) {
    const { snapshots } = await openSnapshots(disk, CLUSTER);
    t.deepEqual(snapshots.newest, snapshot);
  }
  const other = await newServer(t, 'in memory');
  const receiving = await other.snapshots.receive({ ...snapshot, configurationIndex: 149 });
  await send(from.snapshots, snapshot, receiving);
  t.is(await receiving.finish(), 'damaged', 'another entry does not pass for it');
});

test('S26: what names none is written as by a program that knows no versions', (t) => {
  const snapshot = { index: 9, term: 2, configuration: MEMBERS, rev: 4, bytes: 5 };
  const label = { cluster: 'test', snapshot, sums: [77], isReceived: false };
  const { bytes } = encodeLabel(label);
  t.is(bytes.subarray(4, -END_BYTES).toString(), DESCRIPTION_OF_OLDER);
  t.is(formatIn(bytes), 1);
  const named = encodeLabel({ ...label, snapshot: { ...snapshot, configurationIndex: 3 } });
  t.is(formatIn(named.bytes), 2);
});

/** Where docs/durability.md says that it stands. */
function formatIn(bytes: Buffer): number {
  return bytes.readUInt32LE(bytes.length - END_BYTES + 8);
}

const DESCRIPTION_OF_OLDER =
  '{"cluster":"test","index":9,"term":2,"rev":4,"bytes":5,"configuration":{"voters":[1,2,3],"outgoing":[],"learners":[],"promoting":[],"members":[]}}';

test('the newest stays, the one before it as long as the log goes on from it, and what is sent', async (t) => {
  const server = await newServer(t, 'in memory');
  const { disk, snapshots } = server;
  const first = await takeAt(server, 10);
  const release = snapshots.hold(first);
  const second = await takeAt(server, 20);
  const third = await takeAt(server, 30);
  const there = async () => [...(await disk.list())].sort();
  t.deepEqual(await there(), [first, second, third].map(snapshotName));
  t.truthy(await snapshots.read(first, 0, 10));
  release();
  await snapshots.keepFrom(20);
  t.deepEqual(await there(), [second, third].map(snapshotName));
  t.is(await snapshots.read(first, 0, 10), null);
  await snapshots.keepFrom(21);
  t.deepEqual(await there(), [snapshotName(third)]);
});

test('D21: rot is found when a snapshot is read, and it is no snapshot any more', async (t) => {
  const server = await newServer(t, 'in memory');
  const snapshot = await takeAt(server, 100);
  (server.disk as MemoryDisk).flip(snapshotName(snapshot), 500, 3);
  t.is(await server.snapshots.read(snapshot, 0, 100), null);
  t.is(server.snapshots.newest, null);
  await t.throwsAsync(server.snapshots.install(snapshot), {
    instanceOf: StorageError,
    message: /is damaged/,
  });
  t.is(server.machine.applied, 100);
  // the state machine is all right, so there can be another
  t.deepEqual(await server.snapshots.take(founding), snapshot);
  t.truthy(await server.snapshots.read(snapshot, 0, 100));
});

test('a directory of snapshots is opened as it was left; what is of no use is told', async (t) => {
  const server = await newServer(t, 'in memory');
  const disk = server.disk as MemoryDisk;
  const first = await takeAt(server, 10);
  const second = await takeAt(server, 20);
  const third = await takeAt(server, 30);
  t.deepEqual(second, { ...second, index: 20 });
  disk.flip(snapshotName(third), disk.sizeOf(snapshotName(third)) - 50, 1);
  for (const name of ['taking.tmp', 'notes.txt']) await disk.create(name);
  const { snapshots, notes } = await openSnapshots(disk, CLUSTER);
  t.deepEqual(snapshots.newest, second);
  t.false((await disk.list()).includes('taking.tmp'));
  t.is(notes.length, 2);
  t.regex(notes.join('\n'), /notes.txt: not a file of this program/);
  t.regex(notes.join('\n'), /of no use: its description is damaged/);
  t.is(await snapshots.read(first, 0, 1), null);

  // with the next one, what says nothing goes
  snapshots.serve(server.machine);
  applyUpTo(server.machine, 40);
  const fourth = await snapshots.take(founding);
  t.true(fourth !== null && (await disk.list()).includes(snapshotName(fourth)));
  t.false((await disk.list()).includes(snapshotName(third)));

  const other = await openSnapshots(disk, 'another');
  t.is(other.snapshots.newest, null);
  t.regex(other.notes.join('\n'), /of no use: it is of cluster "test"/);
});

test('S18: of two snapshots that come in the newest counts, whichever is whole first', async (t) => {
  const from = await newServer(t, 'in memory');
  const older = await takeAt(from, 200);
  const release = from.snapshots.hold(older);
  const newer = await takeAt(from, 400);
  const to = await newServer(t, 'in memory');
  t.is(await handOver(from, to, newer), 'complete');
  const late = await to.snapshots.receive(older);
  await send(from.snapshots, older, late);
  t.is(await late.finish(), 'complete');
  t.deepEqual(to.snapshots.newest, newer);
  release();
});

test('what is yet to be installed stays, however many newer ones come', async (t) => {
  const from = await newServer(t, 'in memory');
  const to = await newServer(t, 'in memory');
  const all: Snapshot[] = [];
  for (const index of [100, 200, 300]) {
    const snapshot = await takeAt(from, index);
    const receiving = await to.snapshots.receive(snapshot);
    await send(from.snapshots, snapshot, receiving);
    await receiving.finish();
    await to.snapshots.keepFrom(index);
    all.push(snapshot);
  }
  const there = async () => [...(await to.disk.list())].sort();
  t.deepEqual(await there(), all.map(snapshotName));
  await to.snapshots.install(all[1] as Snapshot);
  await to.snapshots.keepFrom(300);
  t.deepEqual(await there(), all.slice(2).map(snapshotName));
});

test('a disk that is full leaves all as it was', async (t) => {
  const tables = new MemoryTables();
  const machine = openInMemory(tables, LIMITS);
  const disk = new MemoryDisk({ fault: ({ kind }) => (kind === 'write' ? 'full' : null) });
  const server: Server = await serverOn(disk, machine);
  applyUpTo(machine, 300);
  const refused = await t.throwsAsync(server.snapshots.take(founding));
  t.is((refused as StorageError).code, 'FULL');
  t.deepEqual(disk.names, []);
  t.is(server.snapshots.newest, null);
});

test('rule 9: a snapshot that goes on after a failed sync is durable in all of its parts', async (t) => {
  const from = await newServer(t, 'in memory');
  const snapshot = await takeAt(from, 100);
  const machine = openInMemory(new MemoryTables(), LIMITS);
  // the kernel gives up what it could not write, and shows it all the same
  const disk = new MemoryDisk({ fault: ({ kind }) => (kind === 'sync' ? 'lie' : null) });
  const receiving = await (await serverOn(disk, machine)).snapshots.receive(snapshot);
  await send(from.snapshots, snapshot, receiving);
  await t.throwsAsync(receiving.finish(), { instanceOf: StorageError });

  const next = disk.restart({});
  const again = await (await serverOn(next, machine)).snapshots.receive(snapshot);
  t.is(again.offset, snapshot.bytes);
  t.is(await again.finish(), 'complete');
  const powerCut = next.crash(() => 0, { kept: 0, torn: 0 });
  t.deepEqual((await serverOn(powerCut, machine)).snapshots.newest, snapshot);
});
