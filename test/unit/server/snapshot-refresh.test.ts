import test from 'ava';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { SpaceGauges } from '../../../lib/server/disk/gauges.ts';
import { SnapshotTransfers } from '../../../lib/server/observability/snapshot-transfers.ts';
import type { SnapshotContext } from '../../../lib/server/snapshots/context.ts';
import { SnapshotManager } from '../../../lib/server/snapshots/manager.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createSnapshotFile, MemorySnapshots } from '../../support/memory-snapshots.ts';

const MIB = 1 << 20;
const configuration = votersOnly([1, 2, 3]);
const STATUS = { commit: 0, configuration, configurations: [{ index: 0, configuration }] };

/** Creates a leader with a snapshot at entry 100, which `logMib` entries of 1 MiB each follow. */
function createLeader(snapshotMib: number, logMib: number, changes = {}) {
  const store = new MemorySnapshots();
  const create = (index: number): Snapshot => {
    const { snapshot, content } = createSnapshotFile(index, 100);
    return store.add({ snapshot: { ...snapshot, bytes: snapshotMib * MIB }, content });
  };
  const first = create(100);
  const stateMachine = { applied: 100 + logMib };
  store.createNext = async () => create(stateMachine.applied);
  const events: string[] = [];
  const reads: number[] = [];
  store.read = ({ index }) => new Promise(() => reads.push(index));
  const manager = new SnapshotManager({
    ...{ store, stateMachine, clock: manualClock(), network: new FakeNetwork() },
    ...{ isBuiltInMachine: true, chunkBytes: 10, keepBytes: 0, transfers: new SnapshotTransfers() },
    identity: { cluster: 'test', node: 1, incarnation: 1 },
    log: { bytesAfter: (index: number) => (stateMachine.applied - index) * MIB },
    getStatus: () => STATUS,
    onEvent: ({ kind }: { kind: string }) => events.push(kind),
    ...changes,
  } as unknown as SnapshotContext);
  const perform = (action: object): void => {
    const state = { settings: { electionMsMin: 300 } };
    manager.onNotices({ snapshotActions: [action], state } as unknown as Output);
  };
  /** Starts a transfer, and passes it the follower's first reply. */
  const send = async (snapshot = first, reply = {}, to = 2): Promise<void> => {
    perform({ kind: 'send', to, term: 1, snapshot, attempt: 1 });
    const { index, checksum } = snapshot;
    const message = { index, checksum, offset: 0, granted: 80, result: 'resume', ...reply };
    perform({ kind: 'reply', from: to, message });
    await new Promise(setImmediate);
  };
  return { store, stateMachine, create, send, events, reads };
}

for (const [snapshotMib, logMib] of [
  [10, 64],
  [4000, 500],
] as const) {
  test(`a snapshot of ${snapshotMib} MiB is replaced only if over ${logMib} MiB of log follow it`, async (t) => {
    const [short, long] = [
      createLeader(snapshotMib, logMib),
      createLeader(snapshotMib, logMib + 1),
    ];
    await Promise.all([short.send(), long.send()]);
    t.deepEqual([short.events, short.reads], [[], [100]]);
    t.deepEqual([long.events, long.reads], [['taken', 'lost'], []]);
  });
}

test('the replacement is sent even if the log has become long again', async (t) => {
  const { send, store, stateMachine, events, reads } = createLeader(100, 200);
  await send();
  stateMachine.applied += 200;
  await send(store.newest as Snapshot);
  t.deepEqual([events, reads], [['taken', 'lost'], [300]]);
});

test('two followers share one new snapshot', async (t) => {
  const { send, events } = createLeader(100, 200);
  await Promise.all([send(undefined, {}, 2), send(undefined, {}, 3)]);
  t.deepEqual(events, ['taken', 'lost', 'lost']);
});

test('a transfer that has waited for its follower moves on to a recent snapshot', async (t) => {
  const { send, create, events } = createLeader(100, 200);
  create(290);
  await send();
  t.deepEqual(events, ['lost']);
});

test('a follower that has a part of the snapshot gets the rest of it', async (t) => {
  const { send, events, reads } = createLeader(100, 200);
  await send(undefined, { offset: 20 });
  t.deepEqual([events, reads], [[], [100]]);
});

test('a follower without room causes no snapshot', async (t) => {
  const { send, events, reads } = createLeader(100, 200);
  await send(undefined, { granted: 0 });
  t.deepEqual([events, reads], [[], []]);
});

test('a custom state machine is not copied for a follower', async (t) => {
  const { send, events, reads } = createLeader(100, 200, { isBuiltInMachine: false });
  await send();
  t.deepEqual([events, reads], [[], [100]]);
});

test('a leader sends the old snapshot if a new one needs the space that it must keep free', async (t) => {
  const sendWith = async (freeMib: number) => {
    const gauges = new SpaceGauges();
    gauges.disk.set({ free: freeMib * MIB, required: 150 * MIB });
    const { send, events, reads } = createLeader(100, 200, { space: { gauges } });
    await send();
    return [events, reads];
  };
  t.deepEqual(await sendWith(249), [[], [100]]);
  t.deepEqual(await sendWith(250), [['taken', 'lost'], []]);
});

test('a leader sends the old snapshot if its disk fills up during the new one', async (t) => {
  const { send, store, events, reads } = createLeader(100, 200);
  store.createNext = () => Promise.reject(new StorageError('FULL', 'the disk is full'));
  await send();
  t.deepEqual([events, reads], [['failed'], [100]]);
});
