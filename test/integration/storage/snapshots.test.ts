import test from 'ava';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { encodeTrailer, FOOTER_BYTES, snapshotName } from '../../../lib/storage/snapshot/format.ts';
import { openSnapshots } from '../../../lib/storage/snapshot/store.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { openInMemory } from '../../sim/env/database-memory.ts';
import { flipDiskBit } from '../../sim/env/disk-images.ts';
import { FileTables } from '../../sim/env/file-tables.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { LIMITS } from '../../unit/kv/state-machine-fixture.ts';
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
  test(`installing a snapshot reproduces the state that it was taken from, ${kind}`, async (t) => {
    const sender = await createNode(t, kind);
    const receiver = await createNode(t, kind);
    const snapshot = await snapshotAt(sender, 700);
    t.deepEqual(snapshot.configuration, MEMBERS);
    t.deepEqual([snapshot.index, snapshot.term, snapshot.rev], [700, 1, sender.stateMachine.rev]);

    // The snapshot replaces whatever the receiver had applied.
    applyUpTo(receiver.stateMachine, 30);
    t.is(await transferSnapshot(sender, receiver, snapshot), 'complete');
    t.is(receiver.stateMachine.digest(), sender.stateMachine.digest());
    for (const { stateMachine } of [sender, receiver]) applyUpTo(stateMachine, 900);
    t.is(receiver.stateMachine.digest(), sender.stateMachine.digest());
    t.is(receiver.stateMachine.rev, sender.stateMachine.rev);
    await sender.stateMachine.close();
    await receiver.stateMachine.close();
  });

  test(`the state machine keeps applying entries while a snapshot is created, ${kind}`, async (t) => {
    const sender = await createNode(t, kind);
    applyUpTo(sender.stateMachine, 500);
    const digest = sender.stateMachine.digest();
    const creating = sender.snapshots.create(initialConfiguration);
    let isCreated = false;
    void creating.then(() => {
      isCreated = true;
    });
    const before = sender.stateMachine.applied;
    while (!isCreated) {
      const next = sender.stateMachine.applied + 1;
      sender.stateMachine.apply(generatedEntries(next, next));
      await new Promise((resolve) => setImmediate(resolve));
      await sender.stateMachine.applyPausedUntil;
    }
    const snapshot = await creating;
    t.true(snapshot !== null && snapshot.index >= before);
    const receiver = await createNode(t, kind);
    if (snapshot) t.is(await transferSnapshot(sender, receiver, snapshot), 'complete');
    const reference = await createNode(t, 'in memory');
    applyUpTo(reference.stateMachine, receiver.stateMachine.applied);
    t.is(receiver.stateMachine.digest(), reference.stateMachine.digest());
    if (snapshot?.index === 500) t.is(receiver.stateMachine.digest(), digest);
    await sender.stateMachine.close();
    await receiver.stateMachine.close();
  });

  test(`a partially received snapshot resumes after a restart, ${kind}`, async (t) => {
    const sender = await createNode(t, kind);
    const receiver = await createNode(t, kind);
    const older = await snapshotAt(sender, 200);
    const partialDownload = await receiver.snapshots.receive(older);
    await send(sender.snapshots, older, partialDownload, 1000, older.bytes / 2);
    await partialDownload.suspend();

    const restartedReceiver = await openNode(receiver.disk, receiver.stateMachine);
    const download = await restartedReceiver.snapshots.receive(older);
    t.true(download.offset >= older.bytes / 2 && download.offset < older.bytes);
    await send(sender.snapshots, older, download, 1000);
    t.is(await download.finish(), 'complete');
    t.deepEqual(restartedReceiver.snapshots.newest, older);

    // A snapshot that is already on disk needs no more bytes.
    t.is((await restartedReceiver.snapshots.receive(older)).offset, older.bytes);
    await sender.stateMachine.close();
    await receiver.stateMachine.close();
  });
}

test('a snapshot that is corrupted in transit is dropped and can be sent again', async (t) => {
  const sender = await createNode(t, 'in memory');
  const receiver = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(sender, 200);
  const download = await receiver.snapshots.receive(snapshot);
  const bytes = Buffer.from((await sender.snapshots.read(snapshot, 0, snapshot.bytes)) ?? []);
  bytes[700] = (bytes[700] as number) ^ 1;
  await download.write(bytes);
  t.is(await download.finish(), 'damaged');
  t.is(receiver.snapshots.newest, null);
  t.is(await transferSnapshot(sender, receiver, snapshot), 'complete');
});

test('a received snapshot is rejected if its cluster, index, term, rev or configuration differs', async (t) => {
  const sender = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(sender, 200);
  const others = [
    { ...snapshot, term: 2 },
    { ...snapshot, index: 201 },
    { ...snapshot, rev: 7 },
    { ...snapshot, configuration: { ...MEMBERS, voters: [1] } },
  ];
  for (const other of others) {
    const receiver = await createNode(t, 'in memory');
    const download = await receiver.snapshots.receive(other);
    await send(sender.snapshots, snapshot, download);
    t.is(await download.finish(), 'damaged');
  }
  const disk = new MemoryDisk();
  const { snapshots } = await openSnapshots(disk, 'another');
  const download = await snapshots.receive(snapshot);
  await send(sender.snapshots, snapshot, download);
  t.is(await download.finish(), 'damaged');
});

test('the configuration index of a snapshot survives a transfer and a restart', async (t) => {
  const sender = await createNode(t, 'in memory');
  const receiver = await createNode(t, 'in memory');
  const configuration = { ...MEMBERS, version: 2 };
  const snapshot = await snapshotAt(sender, 200, () => ({ index: 150, configuration }));
  t.is(snapshot.configurationIndex, 150);
  t.is(await transferSnapshot(sender, receiver, snapshot), 'complete');
  for (const { disk } of [sender, receiver]) {
    const { snapshots } = await openSnapshots(disk, CLUSTER);
    t.deepEqual(snapshots.newest, snapshot);
  }
  const other = await createNode(t, 'in memory');
  const download = await other.snapshots.receive({ ...snapshot, configurationIndex: 149 });
  await send(sender.snapshots, snapshot, download);
  t.is(await download.finish(), 'damaged', 'a different configuration index is rejected');
});

test('a snapshot without a configuration index is written in format 1', (t) => {
  const snapshot = { index: 9, term: 2, configuration: MEMBERS, rev: 4, bytes: 5 };
  const metadata = { cluster: 'test', snapshot, chunkChecksums: [77], isReceived: false };
  const { bytes } = encodeTrailer(metadata);
  t.is(bytes.subarray(4, -FOOTER_BYTES).toString(), FORMAT_1_DESCRIPTION);
  t.is(readFormat(bytes), 1);
  const withIndex = encodeTrailer({
    ...metadata,
    snapshot: { ...snapshot, configurationIndex: 3 },
  });
  t.is(readFormat(withIndex.bytes), 2);
});

/** Reads the format number from its documented offset in the footer. */
function readFormat(bytes: Buffer): number {
  return bytes.readUInt32LE(bytes.length - FOOTER_BYTES + 8);
}

const FORMAT_1_DESCRIPTION =
  '{"cluster":"test","index":9,"term":2,"rev":4,"bytes":5,"configuration":{"voters":[1,2,3],"outgoing":[],"learners":[],"promoting":[],"members":[]}}';

test('the store keeps the newest snapshot, pinned ones, and the previous one while the log reaches it', async (t) => {
  const node = await createNode(t, 'in memory');
  const { disk, snapshots } = node;
  const first = await snapshotAt(node, 10);
  const unpin = snapshots.pin(first);
  const second = await snapshotAt(node, 20);
  const third = await snapshotAt(node, 30);
  const listFiles = async () => [...(await disk.list())].sort();
  t.deepEqual(await listFiles(), [first, second, third].map(snapshotName));
  t.truthy(await snapshots.read(first, 0, 10));
  unpin();
  await snapshots.setLogBase(20);
  t.deepEqual(await listFiles(), [second, third].map(snapshotName));
  t.is(await snapshots.read(first, 0, 10), null);
  await snapshots.setLogBase(21);
  t.deepEqual(await listFiles(), [snapshotName(third)]);
});

test('reading a corrupt snapshot detects the damage and stops it from being used', async (t) => {
  const node = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(node, 100);
  flipDiskBit(node.disk as MemoryDisk, snapshotName(snapshot), 500, 3);
  t.is(await node.snapshots.read(snapshot, 0, 100), null);
  t.is(node.snapshots.newest, null);
  await t.throwsAsync(node.snapshots.install(snapshot), {
    instanceOf: StorageError,
    message: /is damaged/,
  });
  t.is(node.stateMachine.applied, 100);
  // The state machine is intact, so it can create the snapshot again.
  t.deepEqual(await node.snapshots.create(initialConfiguration), snapshot);
  t.truthy(await node.snapshots.read(snapshot, 0, 100));
});

test('openSnapshots finds the usable snapshots and reports the other files', async (t) => {
  const node = await createNode(t, 'in memory');
  const disk = node.disk as MemoryDisk;
  const first = await snapshotAt(node, 10);
  const second = await snapshotAt(node, 20);
  const third = await snapshotAt(node, 30);
  t.deepEqual(second, { ...second, index: 20 });
  flipDiskBit(disk, snapshotName(third), disk.sizeOf(snapshotName(third)) - 50, 1);
  for (const name of ['taking.tmp', 'notes.txt']) await disk.create(name);
  const { snapshots, notes } = await openSnapshots(disk, CLUSTER);
  t.deepEqual(snapshots.newest, second);
  t.false((await disk.list()).includes('taking.tmp'));
  t.is(notes.length, 2);
  t.regex(notes.join('\n'), /notes.txt: ignored because it is not a raftmq file/);
  t.regex(notes.join('\n'), /unusable snapshot: its description is damaged/);
  t.is(await snapshots.read(first, 0, 1), null);

  // The next snapshot removes the unusable file.
  snapshots.attach(node.stateMachine);
  applyUpTo(node.stateMachine, 40);
  const fourth = await snapshots.create(initialConfiguration);
  t.true(fourth !== null && (await disk.list()).includes(snapshotName(fourth)));
  t.false((await disk.list()).includes(snapshotName(third)));

  const other = await openSnapshots(disk, 'another');
  t.is(other.snapshots.newest, null);
  t.regex(other.notes.join('\n'), /unusable snapshot: it belongs to cluster "test"/);
});

test('the snapshot with the highest index is the newest, even if an older one arrives later', async (t) => {
  const sender = await createNode(t, 'in memory');
  const older = await snapshotAt(sender, 200);
  const unpin = sender.snapshots.pin(older);
  const newer = await snapshotAt(sender, 400);
  const receiver = await createNode(t, 'in memory');
  t.is(await transferSnapshot(sender, receiver, newer), 'complete');
  const lateDownload = await receiver.snapshots.receive(older);
  await send(sender.snapshots, older, lateDownload);
  t.is(await lateDownload.finish(), 'complete');
  t.deepEqual(receiver.snapshots.newest, newer);
  unpin();
});

test('a snapshot that is waiting to be installed is kept when newer ones arrive', async (t) => {
  const sender = await createNode(t, 'in memory');
  const receiver = await createNode(t, 'in memory');
  const received: Snapshot[] = [];
  for (const index of [100, 200, 300]) {
    const snapshot = await snapshotAt(sender, index);
    const download = await receiver.snapshots.receive(snapshot);
    await send(sender.snapshots, snapshot, download);
    await download.finish();
    await receiver.snapshots.setLogBase(index);
    received.push(snapshot);
  }
  const listFiles = async () => [...(await receiver.disk.list())].sort();
  t.deepEqual(await listFiles(), received.map(snapshotName));
  await receiver.snapshots.install(received[1] as Snapshot);
  await receiver.snapshots.setLogBase(300);
  t.deepEqual(await listFiles(), received.slice(2).map(snapshotName));
});

test('creating a snapshot on a full disk fails and leaves no files', async (t) => {
  const tables = new FileTables();
  const stateMachine = openInMemory(tables, LIMITS);
  const disk = new MemoryDisk({ fault: ({ kind }) => (kind === 'write' ? 'full' : null) });
  const node: SnapshotNode = await openNode(disk, stateMachine);
  applyUpTo(stateMachine, 300);
  const error = await t.throwsAsync(node.snapshots.create(initialConfiguration));
  t.is((error as StorageError).code, 'FULL');
  t.deepEqual(disk.names, []);
  t.is(node.snapshots.newest, null);
});

test('a download that resumes after a failed sync makes the whole snapshot durable', async (t) => {
  const sender = await createNode(t, 'in memory');
  const snapshot = await snapshotAt(sender, 100);
  const stateMachine = openInMemory(new FileTables(), LIMITS);
  // The kernel drops the pages that it failed to write, but reads still return them.
  const disk = new MemoryDisk({ fault: ({ kind }) => (kind === 'sync' ? 'lie' : null) });
  const download = await (await openNode(disk, stateMachine)).snapshots.receive(snapshot);
  await send(sender.snapshots, snapshot, download);
  await t.throwsAsync(download.finish(), { instanceOf: StorageError });

  const restartedDisk = disk.restart({});
  const resumedDownload = await (await openNode(restartedDisk, stateMachine)).snapshots.receive(
    snapshot,
  );
  t.is(resumedDownload.offset, snapshot.bytes);
  t.is(await resumedDownload.finish(), 'complete');
  const powerCut = restartedDisk.crash(() => 0, { kept: 0, torn: 0 });
  t.deepEqual((await openNode(powerCut, stateMachine)).snapshots.newest, snapshot);
});
