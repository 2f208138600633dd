import test from 'ava';
import { NEVER, Subject } from 'rxjs';
import { decodePeerMessage, type NodeIdentity } from '../../../lib/protocol/peer/envelope.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { bootstrapConfiguration, votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { RaftContext } from '../../../lib/server/context.ts';
import { SpaceGauges } from '../../../lib/server/disk/gauges.ts';
import type { SnapshotEvent } from '../../../lib/server/observability/snapshot-events.ts';
import { SnapshotTransfers } from '../../../lib/server/observability/snapshot-transfers.ts';
import type { SnapshotContext } from '../../../lib/server/snapshots/context.ts';
import { DOWNLOAD_IDLE_MS, SnapshotDownloads } from '../../../lib/server/snapshots/downloads.ts';
import { RetentionWarning } from '../../../lib/server/snapshots/manager.ts';
import { SnapshotReceiver } from '../../../lib/server/snapshots/receiver.ts';
import { computeRetentionIndex } from '../../../lib/server/snapshots/retention.ts';
import { SnapshotSender } from '../../../lib/server/snapshots/sender.ts';
import { Snapshotter } from '../../../lib/server/snapshots/snapshotter.ts';
import type { LogStore } from '../../../lib/storage/log-store.ts';
import type { SnapshotStore } from '../../../lib/storage/snapshot/store.ts';
import type { Applied } from '../../../lib/storage/state-machine.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import { deriveChanges } from '../../../streams/changes.ts';
import { compactLog } from '../../../streams/compaction.ts';
import { createSnapshotStage } from '../../../streams/snapshots.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { idleOutput } from '../../support/idle-output.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createSnapshotFile, MemorySnapshots } from '../../support/memory-snapshots.ts';

const CHUNK_BYTES = 10;
const TERM = 3;

const identity = (node: number): NodeIdentity => ({ cluster: 'test', node, incarnation: 1 });

/** Returns the messages sent since the last call, decoded as node `to` would. */
function drainSent<M extends Message>(network: FakeNetwork, to: number): M[] {
  return network.peerMessages.splice(0).map(({ frames }) => {
    const decoded = decodePeerMessage(frames, identity(to), { recordBytes: 1000 });
    if (typeof decoded === 'string' || decoded.kind !== 'Received') {
      throw new Error(String(decoded));
    }
    return decoded.message as M;
  });
}

const STATUS = { commit: 0, configurations: [{ index: 0, configuration: votersOnly([1, 2]) }] };

/** Starts sending `snapshot` from the leader, node 1, to node 2. */
function createSender(store: MemorySnapshots, snapshot: Snapshot, chunkBytes = CHUNK_BYTES) {
  const network = new FakeNetwork();
  const clock = manualClock();
  const sendResults: boolean[] = [];
  const sender = new SnapshotSender(
    { kind: 'send', to: 2, term: TERM, snapshot, attempt: 1 },
    {
      network,
      clock,
      identity: identity(1),
      store,
      chunkBytes,
      transfers: new SnapshotTransfers(),
      stateMachine: {},
      getStatus: () => STATUS,
      onEvent: ({ kind }: SnapshotEvent) => sendResults.push(kind === 'sent'),
    } as unknown as SnapshotContext,
    300,
  );
  return {
    network,
    clock,
    sendResults,
    sender,
    sent: () => drainSent<Message<'InstallSnapshot'>>(network, 2),
  };
}

/** Creates the snapshot receiver of node 2. */
function createReceiver(
  store = new MemorySnapshots(),
  commit = 0,
  chunkBytes = CHUNK_BYTES,
  more = {},
) {
  const network = new FakeNetwork();
  const transfers = new SnapshotTransfers();
  const configurations = [{ index: 0, configuration: bootstrapConfiguration([]) }];
  const status = { term: TERM, commit, configurations } as unknown as RaftStatus;
  const receiver = new SnapshotReceiver({
    network,
    identity: identity(2),
    store,
    chunkBytes,
    transfers,
    clock: manualClock(),
    getStatus: () => status,
    ...more,
  } as unknown as SnapshotContext);
  const receive = async (message: Message<'InstallSnapshot'>) => ({
    event: await receiver.receive({ from: 1, message }),
    replies: drainSent<Message<'InstallSnapshotReply'>>(network, 1),
  });
  return { store, transfers, receive };
}

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Relays messages both ways until they stop. `tamper` may drop, duplicate or alter a chunk. */
async function exchange(
  from: ReturnType<typeof createSender>,
  to: ReturnType<typeof createReceiver>,
  tamper: (
    chunk: Message<'InstallSnapshot'>,
    i: number,
  ) => readonly Message<'InstallSnapshot'>[] = (chunk) => [chunk],
): Promise<readonly SnapshotEvent[]> {
  const events: SnapshotEvent[] = [];
  let i = 0;
  for (let idleRounds = 0; idleRounds < 3 && from.sendResults.length === 0 && i < 2000;) {
    await nextTick();
    const sent = from.sent();
    idleRounds = sent.length === 0 ? idleRounds + 1 : 0;
    if (sent.length === 0) from.clock.advance(600);
    for (const chunk of sent.flatMap((message) => tamper(message, i++))) {
      const { event, replies } = await to.receive(chunk);
      if (event) events.push(event);
      for (const reply of replies) from.sender.onReply(reply);
    }
  }
  return events;
}

test('a follower without room gets no chunk until it has room, and reports that once', async (t) => {
  const source = new MemorySnapshots();
  const snapshot = source.add(createSnapshotFile(9, 1000));
  const [disk, gauges, logged] = [
    { free: 1000, size: 1 << 30, log: 0, database: 0, snapshots: 0, newestSnapshot: 0 },
    new SpaceGauges(),
    [] as string[],
  ];
  const to = createReceiver(undefined, 0, CHUNK_BYTES, {
    space: { gauges, measure: () => disk },
    logger: { error: (event: string) => logged.push(event) },
  });
  const from = createSender(source, snapshot);
  const probe = async (): Promise<void> => {
    await nextTick();
    from.clock.advance(600);
    for (const message of from.sent()) {
      t.is(message.chunk.length, 0);
      for (const reply of (await to.receive(message)).replies) from.sender.onReply(reply);
    }
  };
  for (let i = 0; i < 5; i += 1) await probe();
  t.deepEqual([logged, from.sendResults], [['snapshot.no-space'], []]);
  t.is(gauges.awaitedSnapshot.bytes, snapshot.bytes);

  // The leader moves on to a newer snapshot, so that it can compact its log.
  const newer = source.add(createSnapshotFile(20, 1000));
  await probe();
  t.deepEqual(from.sendResults, [false]);
  disk.free = 1 << 30;
  t.like(await exchange(createSender(source, newer), to), [{ kind: 'received' }]);
  t.is(gauges.awaitedSnapshot.bytes, null);
});

test('a snapshot sender never exceeds the credit granted by the follower', async (t) => {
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

test('a snapshot receiver keeps chunks of two snapshots apart and follows the latest chunk', async (t) => {
  const to = createReceiver();
  const [old, newer] = [createSnapshotFile(5, 25), createSnapshotFile(9, 25)];
  const sendChunk = ({ snapshot, content }: typeof old, offset: number, end = offset + 10) => {
    const chunk = content.subarray(offset, end);
    return to.receive({ kind: 'InstallSnapshot', term: TERM, snapshot, offset, chunk });
  };
  await sendChunk(old, 0);
  t.like((await sendChunk(newer, 10)).replies, [{ index: 9, offset: 0, result: 'resume' }]);
  await sendChunk(newer, 0);
  t.like(
    (await sendChunk(old, 10)).replies,
    [{ index: 5, offset: 20, result: 'continue' }],
    'the partial file was kept',
  );
  t.like((await sendChunk(old, 20, 25)).event, { kind: 'received', snapshot: old.snapshot });
  t.deepEqual(to.store.contents.get(old.snapshot.checksum), old.content);
  t.false(to.store.contents.has(newer.snapshot.checksum));
});

test('a snapshot transfer resumes from a partial file, even with a new sender', async (t) => {
  const source = new MemorySnapshots();
  const file = createSnapshotFile(9, 205);
  const store = new MemorySnapshots();
  store.partialFiles.set(file.snapshot.checksum, file.content.subarray(0, 150));
  const from = createSender(source, source.add(file));
  const offsets: number[] = [];
  await exchange(from, createReceiver(store), (chunk) => {
    if (chunk.chunk.length > 0) offsets.push(chunk.offset);
    return [chunk];
  });
  t.deepEqual(offsets, [150, 160, 170, 180, 190, 200]);
});

test('a snapshot that arrives corrupted is discarded and sent again from the start', async (t) => {
  const source = new MemorySnapshots();
  const file = createSnapshotFile(9, 45);
  const from = createSender(source, source.add(file));
  const to = createReceiver();
  let isCorrupted = false;
  const events = await exchange(from, to, (chunk) => {
    if (isCorrupted || chunk.offset !== 20) return [chunk];
    isCorrupted = true;
    return [{ ...chunk, chunk: Buffer.alloc(chunk.chunk.length) }];
  });
  t.deepEqual(
    events.map(({ kind }) => kind),
    ['damaged', 'received'],
  );
  t.deepEqual(to.store.contents.get(file.snapshot.checksum), file.content);
});

test('a follower declines a snapshot whose index it has already committed', async (t) => {
  const to = createReceiver(new MemorySnapshots(), 9);
  const { snapshot } = createSnapshotFile(9, 25);
  const { event, replies } = await to.receive(probe(snapshot));
  t.is(event, null);
  t.like(replies, [{ result: 'complete' }]);
});

test('a snapshot transfer fails and unpins the snapshot when the file is gone', async (t) => {
  const store = new MemorySnapshots();
  const { snapshot } = createSnapshotFile(9, 25);
  const from = createSender(store, snapshot);
  t.is(store.pinCount, 1);
  const { index, checksum } = snapshot;
  const replyFields = { kind: 'InstallSnapshotReply', term: TERM, index, checksum } as const;
  from.sender.onReply({ ...replyFields, offset: 0, granted: 80, result: 'resume' });
  await nextTick();
  t.deepEqual(from.sendResults, [false]);
  t.is(store.pinCount, 0);
});

type Link = {
  readonly kbitPerSecond: number;
  readonly roundTripMs: number;
  /** Returns the extra delay of a message, or null if it is lost. */
  readonly disturb?: (now: number, i: number) => number | null;
  /** Returns how long each turn of the leader's event loop takes. By default, it is never busy. */
  readonly turnMs?: () => number;
  /** Returns the time on the follower's clock. */
  readonly followerTime?: (now: number) => number;
  readonly version?: number;
};

/** Transfers a snapshot through a FIFO link with an unlimited buffer, in simulated time. */
async function transferOver(link: Link, bytes: number) {
  const { kbitPerSecond, roundTripMs, disturb = () => 0, turnMs } = link;
  const { followerTime = (now) => now + 1e6, version = NEWEST_VERSION } = link;
  const configuration = { ...votersOnly([1, 2]), version };
  const [source, chunkBytes, headerBytes] = [new MemorySnapshots(), 256 * 1024, 500];
  const snapshot = { ...createSnapshotFile(9, 0).snapshot, configuration, bytes };
  const from = createSender(
    source,
    source.add({ snapshot, content: Buffer.alloc(bytes) }),
    chunkBytes,
  );
  const target = new MemorySnapshots();
  const download = { offset: 0, finish: async () => 'complete' as const, suspend: async () => {} };
  const write = async ({ length }: Uint8Array) => {
    download.offset += length;
  };
  target.receive = async () => Object.assign(download, { write });
  let arrivedAt = 0;
  const to = createReceiver(target, 0, chunkBytes, {
    clock: { now: () => followerTime(arrivedAt) },
  });
  const inTransit: { readonly at: number; readonly message: Message<'InstallSnapshot'> }[] = [];
  const { clock } = from;
  let [busyUntil, sentBytes, queuedMsMax, count] = [0, 0, 0, 0];
  while (from.sendResults.length === 0 && clock.now() < 600_000) {
    await nextTick();
    for (const message of from.sent()) {
      sentBytes += message.chunk.length;
      const wireMs = (8 * (message.chunk.length + headerBytes)) / kbitPerSecond;
      busyUntil = Math.max(busyUntil, clock.now()) + wireMs;
      queuedMsMax = Math.max(queuedMsMax, busyUntil - clock.now());
      const extraMs = disturb(clock.now(), count++);
      if (extraMs !== null) inTransit.push({ at: busyUntil + roundTripMs + extraMs, message });
    }
    const waitMs = Math.max(0, (inTransit[0]?.at ?? Infinity) - clock.now());
    clock.advance(turnMs?.() ?? Math.min(waitMs, 100));
    const notDue = inTransit.findIndex(({ at }) => at > clock.now());
    const dueCount = notDue === -1 ? inTransit.length : notDue;
    for (const { at, message } of inTransit.splice(0, turnMs ? dueCount : Number(waitMs <= 100))) {
      arrivedAt = Math.max(arrivedAt, at);
      for (const reply of (await to.receive(message)).replies) from.sender.onReply(reply);
    }
  }
  return { seconds: clock.now() / 1000, sentShare: sentBytes / bytes, queuedMsMax };
}

/** Returns the seeded turns of a busy leader, which take 10 to 200 ms. */
function createBusyTurns(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state * 48271) % 2147483647;
    return 10 + (state % 190);
  };
}

test('a busy leader sends a snapshot over a fast link at half the rate of a backup or more', async (t) => {
  const bytes = 16 << 20;
  for (let seed = 1; seed <= 5; seed += 1) {
    // A backup makes three requests, and then reads 128 KiB per turn, which doubles up to 2 MiB.
    const backupTurns = 3 + 4 + bytes / (2 << 20);
    const nextTurnMs = createBusyTurns(seed);
    let turns = 0;
    const turnMs = (): number => {
      turns += 1;
      return nextTurnMs();
    };
    await transferOver({ kbitPerSecond: 1e6, roundTripMs: 1, turnMs }, bytes);
    t.true(turns <= 2 * backupTurns, `seed ${seed}: ${turns} turns`);
  }
});

test('a follower adds its time to a reply', async (t) => {
  const { replies } = await createReceiver().receive(probe(createSnapshotFile(9, 25).snapshot));
  t.is(replies[0]?.repliedAt, 0);
});

test('a snapshot counts as received once, although probes follow its last chunk', async (t) => {
  const { snapshot, content } = createSnapshotFile(9, 10);
  const to = createReceiver();
  t.like((await to.receive({ ...probe(snapshot), chunk: content })).event, { kind: 'received' });
  t.like(await to.receive(probe(snapshot)), { event: null, replies: [{ result: 'complete' }] });
});

const NARROW_LINK: Link = { kbitPerSecond: 3000, roundTripMs: 1 };

/** Each case has a link, a snapshot size, and limits on the simulated duration and queueing delay. */
const LINK_CASES: Readonly<Record<string, readonly [Link, number, number, number]>> = {
  '3 Mbit/s': [NARROW_LINK, 3e6, 10, 150],
  '3 Mbit/s, at cluster version 8': [{ ...NARROW_LINK, version: 8 }, 1e6, 4, 150],
  '3 Mbit/s, from a busy leader': [{ ...NARROW_LINK, turnMs: createBusyTurns(7) }, 3e6, 20, 150],
  '3 Mbit/s, to a follower whose clock starts again': [
    { ...NARROW_LINK, followerTime: (now) => (now < 1000 ? now + 1e6 : now) },
    1e6,
    4,
    150,
  ],
  '256 kbit/s, to a follower with a slow clock': [
    { kbitPerSecond: 256, roundTripMs: 40, followerTime: (now) => now * 0.997 },
    2e6,
    100,
    250,
  ],
  '256 kbit/s': [{ kbitPerSecond: 256, roundTripMs: 40 }, 3e5, 15, 250],
  '16 kbit/s': [{ kbitPerSecond: 16, roundTripMs: 40 }, 5e4, 45, 4000],
  'a long round trip': [{ kbitPerSecond: 50_000, roundTripMs: 1200 }, 8e6, 30, 150],
  'a stall of five seconds': [
    { kbitPerSecond: 3000, roundTripMs: 10, disturb: (_, i) => (i === 50 ? 5000 : 0) },
    1e6,
    10,
    150,
  ],
  'a lasting delay from other transfers': [
    { kbitPerSecond: 10_000, roundTripMs: 1, disturb: (now) => (now > 500 ? 200 : 0) },
    4e6,
    12,
    150,
  ],
};

for (const [name, [link, bytes, secondsMax, queuedMsMax]] of Object.entries(LINK_CASES)) {
  test(`a snapshot is sent once, without a long queue, over a link with ${name}`, async (t) => {
    const result = await transferOver(link, bytes);
    t.true(result.sentShare < 1.05, JSON.stringify(result));
    t.true(result.seconds < secondsMax, JSON.stringify(result));
    t.true(result.queuedMsMax < queuedMsMax, JSON.stringify(result));
  });
}

test('a snapshot sender repeats only the window after a lost chunk', async (t) => {
  const disturb = (_: number, i: number) => (i % 60 === 30 ? null : 0);
  const result = await transferOver({ kbitPerSecond: 3000, roundTripMs: 10, disturb }, 1e6);
  t.true(result.sentShare > 1 && result.sentShare < 1.4, JSON.stringify(result));
  t.true(result.seconds < 10, JSON.stringify(result));
});

test('a download pins its snapshot until every client has finished or gone idle', async (t) => {
  const [store, clock] = [new MemorySnapshots(), manualClock()];
  const downloads = new SnapshotDownloads({ store, clock, onError: () => t.fail() });
  const snapshot = store.add(createSnapshotFile(9, 25));
  downloads.open(snapshot);
  downloads.open(snapshot);
  const newer = store.add(createSnapshotFile(20, 25));
  const read = (from: Snapshot, offset: number) => downloads.read({ ...from, offset, length: 10 });
  t.is((await read(snapshot, 20))?.length, 5);
  clock.advance(DOWNLOAD_IDLE_MS - 1);
  t.is((await read(snapshot, 0))?.length, 10);
  clock.advance(DOWNLOAD_IDLE_MS - 1);
  t.is(store.pinCount, 1);
  clock.advance(1);
  t.deepEqual([store.pinCount, await read(snapshot, 10)], [0, null]);
  await read(newer, 0);
  t.is(store.pinCount, 1, 'a download continues after a restart');
  await read(newer, 20);
  t.is(store.pinCount, 0);
});

test('a leader warns once a minute while a follower makes it keep more log than configured', (t) => {
  const lines: unknown[] = [];
  const logger = createLogger((_level, _event, fields) => lines.push(fields));
  const log = { bytesAfter: (index: number) => 10 * (1000 - index) };
  const warning = new RetentionWarning({ logger, log } as unknown as SnapshotContext);
  const progress = new Map([
    [2, { pendingSnapshot: 0, match: 1000 }],
    [3, { pendingSnapshot: 100, match: 0 }],
  ]);
  const check = (now: number, index: number): void =>
    warning.check({
      role: { name: 'leader', progress },
      snapshot: { index },
      log: { base: { index: 100 } },
      settings: { keepEntries: 50 },
      retentionIndex: 0,
      applyingIndex: 1000,
      now,
    } as unknown as RaftState);
  check(0, 150);
  t.deepEqual(lines, []);
  for (const now of [1, 59_000, 61_000]) check(now, 900);
  t.deepEqual(lines, Array(2).fill({ to: 3, entries: 750, bytes: 7500 }));
});

function probe(snapshot: Snapshot): Message<'InstallSnapshot'> {
  return { kind: 'InstallSnapshot', term: TERM, snapshot, offset: 0, chunk: Buffer.alloc(0) };
}

const MEBIBYTE = 1 << 20;
const SNAPSHOT_MS = 1000;

/** Creates a snapshotter whose newest snapshot has `bytes`, and whose entries have `entryBytes`. */
function createSnapshotter(bytes: number, entryBytes: number, node = 1, voters = [1]) {
  const taken: number[] = [];
  const clock = manualClock();
  const stateMachine = { applied: 1000 };
  const store = {
    newest: { index: 1000, bytes },
    create: async () => {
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
    identity: { node },
    getStatus: () => ({ configuration: { voters } }),
    transfers: {},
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

/** Returns the number of entries after which the next snapshot is taken. */
async function entriesUntilTaken(bytes: number, entryBytes: number, changes = {}): Promise<number> {
  const { taken, context, apply } = createSnapshotter(bytes, entryBytes);
  Object.assign(context, changes);
  for (let i = 0; i < 2000 && taken.length === 0; i += 1) await apply(50);
  return taken[0] ?? 0;
}

test('the log growth that triggers a snapshot rises with the snapshot size', async (t) => {
  t.is(await entriesUntilTaken(0, 10), 100);
  t.is(await entriesUntilTaken(4 * MEBIBYTE, 10), 100);
  // The threshold is four times the size above 4 MiB.
  t.is(await entriesUntilTaken(9 * MEBIBYTE, MEBIBYTE / 50), 1000);
  // It is capped at 64 MiB or a quarter of the snapshot, whichever is larger.
  t.is(await entriesUntilTaken(104 * MEBIBYTE, MEBIBYTE / 10), 650);
  t.is(await entriesUntilTaken(800 * MEBIBYTE, MEBIBYTE / 10), 2000);
  // `everyBytes` triggers a snapshot of any size.
  t.is(await entriesUntilTaken(1e12, MEBIBYTE), 300);
});

test('without everyBytes, the log grows to twice the size of the snapshot', async (t) => {
  const entriesFor = (mib: number, changes = {}): Promise<number> =>
    entriesUntilTaken(mib * MEBIBYTE, MEBIBYTE / 2, { everyBytes: 0, ...changes });
  t.is(await entriesFor(0), 100);
  t.is(await entriesFor(90), 150, 'a small database keeps the short log that a new member replays');
  t.is(await entriesFor(264), 800);
  t.is(await entriesFor(5064), 20_000);
  t.is(await entriesFor(5000, { everyEntries: 1e9 }), 20_000);
});

test('without everyBytes, the log stays within its share of the disk, the memory and the open files', async (t) => {
  const entriesFor = (changes: object): Promise<number> =>
    entriesUntilTaken(5000 * MEBIBYTE, MEBIBYTE, { everyBytes: 0, ...changes });
  const gauges = { disk: { logLimit: 2000 * MEBIBYTE }, reclaimer: {} };
  t.is(await entriesFor({ space: { gauges } }), 1000);
  t.is(await entriesFor({ logMax: { entries: 700, bytes: 800 * MEBIBYTE } }), 700);
  t.is(await entriesFor({ logMax: { entries: 900, bytes: 800 * MEBIBYTE } }), 800);
  const logMax = { entries: 100, bytes: 100 * MEBIBYTE };
  t.is(await entriesFor({ logMax, everyBytes: 500 * MEBIBYTE }), 500, 'the setting overrides them');
});

test('voters take their snapshots at different indexes, and then at the usual interval', async (t) => {
  const findIndexes = async (node: number): Promise<readonly number[]> => {
    const { taken, context, apply } = createSnapshotter(0, 10, node, [1, 2, 3]);
    const { store, stateMachine } = context;
    const { create } = store;
    store.create = () => {
      store.newest = { index: stateMachine.applied, bytes: 0 };
      return create();
    };
    for (let i = 0; i < 20; i += 1) await apply(10);
    return taken;
  };
  t.deepEqual(await Promise.all([1, 2, 3].map(findIndexes)), [
    [90, 190],
    [70, 170],
    [50, 150],
  ]);
});

test('a large snapshot starts a cooldown of nine times its duration, and the next one starts when it ends', async (t) => {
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

test('the cooldown does not delay small snapshots, requested ones, or those due to everyBytes', async (t) => {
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

test('a stopped snapshotter does not take the snapshot that was waiting for the cooldown', async (t) => {
  const { taken, context, apply, snapshotter } = createSnapshotter(100 * MEBIBYTE, MEBIBYTE / 10);
  await apply(700);
  await apply(700);
  snapshotter.stop();
  context.clock.advance(100 * SNAPSHOT_MS);
  await nextTick();
  t.deepEqual(taken, [700]);
});

test('a requested snapshot does not settle for one that was started before the last entry', async (t) => {
  const { context, snapshotter } = createSnapshotter(0, 10);
  const { store, stateMachine } = context;
  store.create = async () => {
    const index = stateMachine.applied;
    await nextTick();
    store.newest = { index, bytes: 0 };
    return store.newest;
  };
  Object.assign(context, { keepBytes: 0 });
  stateMachine.applied = 1001;
  const first = snapshotter.take();
  await Promise.resolve();
  stateMachine.applied = 1002;
  const second = snapshotter.takeCurrent();
  t.deepEqual([(await first)?.index, (await second)?.index], [1001, 1002]);
});

test('no snapshot is taken while the state machine is behind a received snapshot', async (t) => {
  const { taken, context, apply } = createSnapshotter(0, 10);
  context.log.bytesAfter = () => 1e12;
  await apply(-50);
  t.deepEqual(taken, []);
  await apply(51);
  t.deepEqual(taken, [1]);
});

test('a node that catches up from the log abandons an incoming snapshot and takes its own again', async (t) => {
  const store = new MemorySnapshots();
  store.createNext = async () => createSnapshotFile(20, 10).snapshot;
  const transfers = new SnapshotTransfers();
  const snapshots = { store, transfers, everyEntries: 10, everyBytes: 1e9, chunkBytes: 10 };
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
  let status = { ...idleOutput().status, ...configurations[0], configurations };
  const output$ = new Subject<Output>();
  const applied$ = new Subject<readonly Applied[]>();
  const snapshotStage = createSnapshotStage(context, () => status);
  const running = snapshotStage?.run(deriveChanges(output$, status), applied$).subscribe();
  const emitOutput = (commit: number, snapshotActions: readonly unknown[] = []): void => {
    status = { ...status, commit };
    output$.next({ ...idleOutput(), status, snapshotActions } as Output);
  };
  const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

  const { snapshot, content } = createSnapshotFile(9, 25);
  const chunk = content.subarray(0, 10);
  const message = { kind: 'InstallSnapshot', term: 1, snapshot, offset: 0, chunk };
  emitOutput(0, [{ kind: 'chunk', from: 1, message }]);
  await nextTick();
  t.like(transfers.incoming, { index: 9, done: 10 });

  // The leader changes, and the new one has all the entries that this node lacks.
  emitOutput(20);
  stateMachine.applied = 20;
  applied$.next([]);
  await nextTick();
  t.is(transfers.incoming, null);
  t.is(store.taken.length, 1);
  running?.unsubscribe();
});

test('the retention index keeps keepBytes of entries before the snapshot', (t) => {
  const log = { bytesAfter: (index: number) => Math.max(0, 1000 - Math.max(index, 200)) * 10 };
  const kept = [0, 10, 15, 1000, 7000, 1e9].map((bytes) => computeRetentionIndex(900, log, bytes));
  t.deepEqual(kept, [900, 899, 899, 800, 0, 0], 'the log starts after index 200');
});

test('compaction keeps snapshots from the actual log base, which may be below the requested index', async (t) => {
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
