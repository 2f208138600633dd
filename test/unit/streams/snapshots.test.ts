import test from 'ava';
import { NEVER, Subject } from 'rxjs';
import { decodePeerMessage, type NodeIdentity } from '../../../lib/protocol/peer/envelope.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { bootstrapConfiguration, votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { RaftContext, SnapshotOptions } from '../../../lib/server/context.ts';
import type { SnapshotContext } from '../../../lib/server/snapshots/context.ts';
import type { SnapshotEvent } from '../../../lib/server/snapshots/events.ts';
import { SnapshotReceiver } from '../../../lib/server/snapshots/receiver.ts';
import { computeRetentionIndex } from '../../../lib/server/snapshots/retention.ts';
import { SnapshotSender } from '../../../lib/server/snapshots/sender.ts';
import { Snapshotter } from '../../../lib/server/snapshots/snapshotter.ts';
import { SnapshotTransfers } from '../../../lib/server/snapshots/transfers.ts';
import type { LogStore } from '../../../lib/storage/log-store.ts';
import type { SnapshotStore } from '../../../lib/storage/snapshot/store.ts';
import type { Applied } from '../../../lib/storage/state-machine.ts';
import { compactLog } from '../../../streams/compaction.ts';
import { createSnapshotStage } from '../../../streams/snapshots.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createSnapshotFile, MemorySnapshots } from '../../support/memory-snapshots.ts';

const CHUNK_BYTES = 10;
const TERM = 3;

const identity = (node: number): NodeIdentity => ({ cluster: 'test', node, incarnation: 1 });

/** All messages that a node has sent since the last look, as the other one decodes them. */
function drainSent<M extends Message>(network: FakeNetwork, to: number): M[] {
  return network.peerMessages.splice(0).map(({ frames }) => {
    const mail = decodePeerMessage(frames, identity(to), { recordBytes: 1000 });
    if (typeof mail === 'string' || mail.kind !== 'Received') throw new Error(String(mail));
    return mail.message as M;
  });
}

const STATUS = { commit: 0, configurations: [{ index: 0, configuration: votersOnly([1, 2]) }] };

/** A leader, node 1, that sends `snapshot` to node 2, and what it hears. */
function createSender(store: MemorySnapshots, snapshot: Snapshot) {
  const network = new FakeNetwork();
  const clock = manualClock();
  const ends: boolean[] = [];
  const sender = new SnapshotSender({ kind: 'send', to: 2, term: TERM, snapshot, attempt: 1 }, {
    network,
    clock,
    identity: identity(1),
    store,
    chunkBytes: CHUNK_BYTES,
    traffic: new SnapshotTransfers(),
    getStatus: () => STATUS,
    onEvent: ({ kind }: SnapshotEvent) => ends.push(kind === 'sent'),
  } as unknown as SnapshotContext);
  return {
    network,
    clock,
    ends,
    sender,
    sent: () => drainSent<Message<'InstallSnapshot'>>(network, 2),
  };
}

/** Node 2, which takes chunks from its leader. */
function createReceiver(store = new MemorySnapshots(), commit = 0) {
  const network = new FakeNetwork();
  const traffic = new SnapshotTransfers();
  const configurations = [{ index: 0, configuration: bootstrapConfiguration([]) }];
  const view = { term: TERM, commit, configurations } as unknown as RaftStatus;
  const receiver = new SnapshotReceiver({
    network,
    identity: identity(2),
    store,
    chunkBytes: CHUNK_BYTES,
    traffic,
    getStatus: () => view,
  } as unknown as SnapshotContext);
  const take = async (message: Message<'InstallSnapshot'>) => ({
    event: await receiver.receive({ from: 1, message }),
    replies: drainSent<Message<'InstallSnapshotReply'>>(network, 1),
  });
  return { store, traffic, take };
}

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Carries mail both ways until nothing is said any more; `spoil` may lose, double or change it. */
async function exchange(
  from: ReturnType<typeof createSender>,
  to: ReturnType<typeof createReceiver>,
  tamper: (
    chunk: Message<'InstallSnapshot'>,
    i: number,
  ) => readonly Message<'InstallSnapshot'>[] = (chunk) => [chunk],
): Promise<readonly SnapshotEvent[]> {
  const all: SnapshotEvent[] = [];
  let i = 0;
  for (let silent = 0; silent < 3 && from.ends.length === 0 && i < 2000; ) {
    await nextTick();
    const sent = from.sent();
    silent = sent.length === 0 ? silent + 1 : 0;
    if (sent.length === 0) from.clock.advance(600);
    for (const chunk of sent.flatMap((one) => tamper(one, i++))) {
      const { event, replies } = await to.take(chunk);
      if (event) all.push(event);
      for (const reply of replies) from.sender.onReply(reply);
    }
  }
  return all;
}

test('never is more under way than the follower has granted', async (t) => {
  const source = new MemorySnapshots();
  const from = createSender(source, source.add(createSnapshotFile(9, 1000)));
  from.sent();
  const { index, checksum } = source.newest as Snapshot;
  const reply = (offset: number, granted: number): Message<'InstallSnapshotReply'> => {
    return {
      kind: 'InstallSnapshotReply',
      term: TERM,
      index,
      checksum,
      offset,
      granted,
      result: 'continue',
    };
  };
  from.sender.onReply(reply(0, 35));
  for (let i = 0; i < 10; i += 1) await nextTick();
  t.deepEqual(
    from.sent().map(({ chunk }) => chunk.length),
    [10, 10, 10, 5],
  );
  from.sender.onReply(reply(20, 45));
  for (let i = 0; i < 10; i += 1) await nextTick();
  t.deepEqual(
    from.sent().map(({ offset, chunk }) => [offset, chunk.length]),
    [[35, 10]],
  );
  from.sender.stop();
});

test('S15: parts of two snapshots never mix, and the one under way is of the newest word', async (t) => {
  const to = createReceiver();
  const [old, newer] = [createSnapshotFile(5, 25), createSnapshotFile(9, 25)];
  const part = ({ snapshot, content }: typeof old, offset: number, end = offset + 10) => {
    const chunk = content.subarray(offset, end);
    return to.take({ kind: 'InstallSnapshot', term: TERM, snapshot, offset, chunk });
  };
  await part(old, 0);
  t.like((await part(newer, 10)).replies, [{ index: 9, offset: 0, result: 'resume' }]);
  await part(newer, 0);
  t.like(
    (await part(old, 10)).replies,
    [{ index: 5, offset: 20, result: 'continue' }],
    'what was there of it is kept',
  );
  t.like((await part(old, 20, 25)).event, { kind: 'received', snapshot: old.snapshot });
  t.deepEqual(to.store.contents.get(old.snapshot.checksum), old.content);
  t.false(to.store.contents.has(newer.snapshot.checksum));
});

test('S15: a transfer goes on where it was, also from another leader with the same file', async (t) => {
  const source = new MemorySnapshots();
  const file = createSnapshotFile(9, 205);
  const store = new MemorySnapshots();
  store.parts.set(file.snapshot.checksum, file.content.subarray(0, 150));
  const from = createSender(source, source.add(file));
  const offsets: number[] = [];
  await exchange(from, createReceiver(store), (chunk) => {
    if (chunk.chunk.length > 0) offsets.push(chunk.offset);
    return [chunk];
  });
  t.deepEqual(offsets, [150, 160, 170, 180, 190, 200]);
});

test('S15: what arrives damaged is dropped, and sent again from the beginning', async (t) => {
  const source = new MemorySnapshots();
  const file = createSnapshotFile(9, 45);
  const from = createSender(source, source.add(file));
  const to = createReceiver();
  let isCorrupted = false;
  const event = await exchange(from, to, (chunk) => {
    if (isCorrupted || chunk.offset !== 20) return [chunk];
    isCorrupted = true;
    return [{ ...chunk, chunk: Buffer.alloc(chunk.chunk.length) }];
  });
  t.deepEqual(
    event.map(({ kind }) => kind),
    ['damaged', 'received'],
  );
  t.deepEqual(to.store.contents.get(file.snapshot.checksum), file.content);
});

test('a follower that has committed as much wants nothing of it', async (t) => {
  const to = createReceiver(new MemorySnapshots(), 9);
  const { snapshot } = createSnapshotFile(9, 25);
  const { event, replies } = await to.take(probe(snapshot));
  t.is(event, null);
  t.like(replies, [{ result: 'complete' }]);
});

test('a file that is gone ends the transfer, and one that nobody wants is let go', async (t) => {
  const store = new MemorySnapshots();
  const { snapshot } = createSnapshotFile(9, 25);
  const from = createSender(store, snapshot);
  t.is(store.held, 1);
  const { index, checksum } = snapshot;
  const head = { kind: 'InstallSnapshotReply', term: TERM, index, checksum } as const;
  from.sender.onReply({ ...head, offset: 0, granted: 80, result: 'resume' });
  await nextTick();
  t.deepEqual(from.ends, [false]);
  t.is(store.held, 0);
});

function probe(snapshot: Snapshot): Message<'InstallSnapshot'> {
  return { kind: 'InstallSnapshot', term: TERM, snapshot, offset: 0, chunk: Buffer.alloc(0) };
}

const MEBIBYTE = 1 << 20;
const SNAPSHOT_MS = 1000;

/** A node that has applied what is in its newest snapshot, of `bytes`; its entries have `entryBytes`. */
function createSnapshotter(bytes: number, entryBytes: number) {
  const taken: number[] = [];
  const clock = manualClock();
  const stateMachine = { applied: 1000 };
  const store = {
    newest: { index: 1000, bytes },
    take: async () => {
      taken.push(stateMachine.applied - 1000);
      clock.advance(SNAPSHOT_MS);
      return store.newest;
    },
  };
  const context = {
    clock,
    stateMachine,
    log: { bytesAfter: (index: number) => (stateMachine.applied - index) * entryBytes },
    store,
    traffic: {},
    everyEntries: 100,
    everyBytes: 256 * MEBIBYTE,
    onEvent: () => {},
  };
  const snapshotter = new Snapshotter(context as unknown as SnapshotContext);
  const apply = async (entries: number): Promise<void> => {
    stateMachine.applied += entries;
    snapshotter.takeIfDue();
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { taken, context, apply, snapshotter };
}

/** After how many entries a snapshot is taken. */
async function entriesUntilTaken(bytes: number, entryBytes: number): Promise<number> {
  const { taken, apply } = createSnapshotter(bytes, entryBytes);
  for (let i = 0; i < 2000 && taken.length === 0; i += 1) await apply(50);
  return taken[0] ?? 0;
}

test('a snapshot is taken when enough has happened; the larger it is, the more that is', async (t) => {
  t.is(await entriesUntilTaken(0, 10), 100);
  t.is(await entriesUntilTaken(4 * MEBIBYTE, 10), 100);
  // four times what is beyond 4 MiB
  t.is(await entriesUntilTaken(9 * MEBIBYTE, MEBIBYTE / 50), 1000);
  // up to 64 MiB, or a quarter of it
  t.is(await entriesUntilTaken(104 * MEBIBYTE, MEBIBYTE / 10), 650);
  t.is(await entriesUntilTaken(800 * MEBIBYTE, MEBIBYTE / 10), 2000);
  // and however large it is, what the log may hold at most
  t.is(await entriesUntilTaken(1e12, MEBIBYTE), 300);
});

test('after a large snapshot the next waits nine times as long as that took, and comes without another write', async (t) => {
  const { taken, context, apply } = createSnapshotter(100 * MEBIBYTE, MEBIBYTE / 10);
  await apply(700);
  await apply(700);
  context.clock.advance(9 * SNAPSHOT_MS - 1);
  await apply(1);
  t.deepEqual(taken, [700]);
  context.clock.advance(1);
  await nextTick();
  t.deepEqual(taken, [700, 1401]);
});

test('no snapshot waits that is small, that the log needs, or that an operator asks for', async (t) => {
  const small = createSnapshotter(4 * MEBIBYTE, 10);
  await small.apply(100);
  await small.apply(100);
  t.deepEqual(small.taken, [100, 200]);
  const large = createSnapshotter(100 * MEBIBYTE, MEBIBYTE / 10);
  await large.apply(700);
  await large.apply(1);
  await large.snapshotter.take();
  await large.apply(2000);
  t.deepEqual(large.taken, [700, 701, 2701]);
});

test('a node that has stopped takes no snapshot that waited', async (t) => {
  const { taken, context, apply, snapshotter } = createSnapshotter(100 * MEBIBYTE, MEBIBYTE / 10);
  await apply(700);
  await apply(700);
  snapshotter.stop();
  context.clock.advance(100 * SNAPSHOT_MS);
  await nextTick();
  t.deepEqual(taken, [700]);
});

test('none is taken of a database that is behind the newest one, which came from a leader', async (t) => {
  const { taken, context, apply } = createSnapshotter(0, 10);
  context.log.bytesAfter = () => 1e12;
  await apply(-50);
  t.deepEqual(taken, []);
  await apply(51);
  t.deepEqual(taken, [1]);
});

test('a node that catches up by its log gives up the snapshot that was on its way, and takes its own again', async (t) => {
  const store = new MemorySnapshots();
  store.next = async () => createSnapshotFile(20, 10).snapshot;
  const traffic = new SnapshotTransfers();
  const snapshots = { store, traffic, everyEntries: 10, everyBytes: 1e9, chunkBytes: 10 };
  const stateMachine = { applied: 0, copy: () => {} };
  const context = {
    snapshots,
    stateMachine,
    clock: manualClock(),
    network: new FakeNetwork(),
    identity: { cluster: 'test', node: 2, incarnation: 1 },
    log: { bytesAfter: () => 0 },
  } as unknown as RaftContext;
  const configurations = [{ index: 0, configuration: votersOnly([1, 2, 3]) }];
  const view = { ...configurations[0], configurations, role: 'follower', term: 1, commit: 0 };
  const output$ = new Subject<Output>();
  const applied$ = new Subject<readonly Applied[]>();
  const parts = snapshots as unknown as SnapshotOptions;
  const snapshotStage = createSnapshotStage(context, parts, view as unknown as RaftStatus);
  const running = snapshotStage.run(output$, applied$).subscribe();
  const emitOutput = (commit: number, shipments: readonly unknown[] = []): void =>
    output$.next({ view: { ...view, commit }, shipments } as unknown as Output);
  const nextTick = (): Promise<void> => new Promise(setImmediate);

  const { snapshot, content } = createSnapshotFile(9, 25);
  const chunk = content.subarray(0, 10);
  const message = { kind: 'InstallSnapshot', term: 1, snapshot, offset: 0, chunk };
  emitOutput(0, [{ kind: 'chunk', from: 1, message }]);
  await nextTick();
  t.like(traffic.incoming, { index: 9, done: 10 });

  // its leader is gone, and the next one has all the entries that it lacks
  emitOutput(20);
  await nextTick();
  t.is(traffic.incoming, null);
  stateMachine.applied = 20;
  applied$.next([]);
  await nextTick();
  t.is(store.taken.length, 1);
  running.unsubscribe();
});

test('of the entries before a snapshot those stay that come to so many bytes, however many they are', (t) => {
  const log = { bytesAfter: (index: number) => Math.max(0, 1000 - Math.max(index, 200)) * 10 };
  const kept = [0, 10, 15, 1000, 7000, 1e9].map((bytes) => computeRetentionIndex(900, log, bytes));
  t.deepEqual(kept, [900, 899, 899, 800, 0, 0], 'the log begins after 200');
});

test('a snapshot that the log still goes on from is kept: whole files are given back, and no more', async (t) => {
  const kept = new Promise<number>((resolve) => {
    const log: Pick<LogStore, 'compact'> = { compact: async () => ({ index: 20, term: 1 }) };
    const store: Pick<SnapshotStore, 'setLogBase'> = { setLogBase: async (base) => resolve(base) };
    const output$ = new Subject<Output>();
    const context = { log, stateMachine: { applied: 50 }, store } as unknown as SnapshotContext;
    const running = compactLog(context, output$, NEVER).subscribe();
    t.teardown(() => running.unsubscribe());
    output$.next({ compact: { index: 35, term: 1 } } as Output);
  });
  t.is(await kept, 20);
});
