import test from 'ava';
import { Subject } from 'rxjs';
import type { Input } from '../../../lib/raft/input.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { ApplyDemand } from '../../../lib/server/service/apply-demand.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import type { LogStore } from '../../../lib/storage/log-store.ts';
import type { Applied, LogTime, StateMachine } from '../../../lib/storage/state-machine.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { deriveStatusChanges } from '../../../streams/changes.ts';
import { loadEntries } from '../../../streams/load-entries.ts';
import { applyCommitted, scheduleExpiry } from '../../../streams/service.ts';
import { idleOutput } from '../../support/idle-output.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { entries, hard, openLog, write } from '../storage/wal-fixture.ts';

const entry = (index: number): Entry => makeEntry(index, 1, 'noop');
const noops = (from: number, to: number): Entry[] =>
  Array.from({ length: to - from + 1 }, (_, i) => entry(from + i));

/** A state machine that only records the batches that it applies. */
class RecordingStateMachine {
  readonly rev = 0;
  readonly batches: number[][] = [];
  applied: number;

  constructor(applied: number) {
    this.applied = applied;
  }

  apply(batch: readonly Entry[]): readonly Applied[] {
    this.batches.push(batch.map(({ index }) => index));
    this.applied = batch.at(-1)?.index ?? this.applied;
    return batch.map(({ index }) => ({ index, reply: null, changes: [] }));
  }
}

function setUp(applied: number, onDisk: readonly Entry[] = []) {
  const stateMachine = new RecordingStateMachine(applied);
  const clock = manualClock();
  const logReads: [number, number][] = [];
  const log = {
    pendingCommit: null as Promise<void> | null,
    read: async (from: number, bytesMax: number) => {
      logReads.push([from, bytesMax]);
      return onDisk.filter(({ index }) => index >= from).slice(0, 10);
    },
  };
  const output$ = new Subject<Output>();
  const context = {
    stateMachine: stateMachine as unknown as StateMachine,
    log: log as unknown as LogStore,
    clock,
    logger: SILENT,
  };
  const applied$ = applyCommitted(context, output$);
  const commit = (upTo: number, inMemory: readonly Entry[], role = 'follower'): void =>
    output$.next({
      applyBatch: { upTo, entries: inMemory },
      status: { role },
    } as unknown as Output);
  return { stateMachine, clock, logReads, log, output$, applied$, commit };
}

/** Runs the applier of voter 2, which has a key-value database and no clients. */
function setUpQuietFollower() {
  const clock = manualClock();
  const stateMachine = Object.assign(new RecordingStateMachine(0), { isKeyValueDatabase: true });
  const context = { stateMachine, clock, log: {}, identity: { node: 2 }, isWatched: () => false };
  const demand = new ApplyDemand(context as never);
  const status = {
    role: 'follower',
    leader: 1 as number | null,
    configuration: { voters: [1, 2, 3] },
  };
  const output$ = new Subject<never>();
  const subscription = applyCommitted({ ...context, demand } as never, output$).subscribe();
  const turn = (...committed: readonly Entry[]): void => {
    const upTo = committed.at(-1)?.index;
    output$.next({ applyBatch: upTo ? { upTo, entries: committed } : null, status } as never);
  };
  return { stateMachine, clock, context, demand, status, subscription, turn };
}

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('many committed entries are applied in batches, one per event loop iteration', (t) => {
  const { stateMachine, clock, applied$, commit } = setUp(0);
  applied$.subscribe();
  commit(3000, noops(1, 3000));
  t.is(stateMachine.applied, 1024);
  commit(3001, noops(3001, 3001));
  t.is(stateMachine.applied, 1024);
  while (clock.runDeferred() > 0);
  t.is(stateMachine.applied, 3001);
  t.deepEqual(
    stateMachine.batches.flat(),
    noops(1, 3001).map(({ index }) => index),
  );
});

test('a follower finishes its log write before applying, and a leader applies immediately', async (t) => {
  const { stateMachine, clock, log, applied$, commit } = setUp(0);
  applied$.subscribe();
  let finishWrite = (): void => {};
  log.pendingCommit = new Promise((resolve) => {
    finishWrite = resolve;
  });
  commit(1, noops(1, 1), 'leader');
  t.is(stateMachine.applied, 1);
  commit(2, noops(2, 2));
  commit(3, noops(3, 3));
  await nextTick();
  clock.runDeferred();
  t.is(stateMachine.applied, 1);
  finishWrite();
  await nextTick();
  while (clock.runDeferred() > 0);
  t.is(stateMachine.applied, 3);
});

test('apply batches are limited by size when entries are large', (t) => {
  const { stateMachine, clock, applied$, commit } = setUp(0);
  applied$.subscribe();
  const sizes = [10, 300_000, 300_000, 500_000, 2_000_000, 10, 10];
  const large = sizes.map((bytes, i) => makeEntry(i + 1, 1, 'command', new Uint8Array(bytes)));
  commit(large.length, large);
  while (clock.runDeferred() > 0);
  t.deepEqual(stateMachine.batches, [[1, 2, 3], [4], [5], [6, 7]]);
});

test('committed entries that are not in memory are read from the log', async (t) => {
  const { stateMachine, clock, logReads, applied$, commit } = setUp(5, noops(1, 40));
  applied$.subscribe();
  commit(42, noops(39, 42));
  for (let i = 0; i < 12; i += 1) {
    await nextTick();
    clock.runDeferred();
  }
  t.is(stateMachine.applied, 42);
  t.deepEqual(
    stateMachine.batches.flat(),
    noops(6, 42).map(({ index }) => index),
  );
  t.deepEqual(
    logReads.map(([from]) => from),
    [6, 16, 26, 36],
  );
});

test('entries beyond the memory limit of the apply queue are read from the log', async (t) => {
  const MEBIBYTE = new Uint8Array(1 << 20);
  const large = Array.from({ length: 20 }, (_, i) => makeEntry(2001 + i, 1, 'command', MEBIBYTE));
  const { stateMachine, clock, logReads, applied$, commit } = setUp(0, large);
  applied$.subscribe();
  commit(2000, noops(1, 2000));
  for (const entry of large) commit(entry.index, [entry]);
  while (stateMachine.applied < 2020) {
    clock.runDeferred();
    await nextTick();
  }
  t.deepEqual(
    stateMachine.batches.flat(),
    Array.from({ length: 2020 }, (_, i) => i + 1),
  );
  t.deepEqual(
    logReads.map(([from]) => from),
    [2016],
  );
});

test('a read for a follower is skipped once a new leader has truncated the log', async (t) => {
  const { store } = await openLog(new MemoryDisk());
  await store.commit([write(entries(1, 1, 'a', 'b', 'c', 'd'), hard(1))]);
  const output$ = new Subject<Output>();
  const inputs: Input[] = [];
  const errors: unknown[] = [];
  let { status } = idleOutput({ role: 'leader', term: 1 });
  loadEntries(store, output$, () => status).subscribe({
    next: (input) => inputs.push(input),
    error: (reason: unknown) => errors.push(reason),
  });
  const loads = [2, 3].map((to) => ({ to, from: 4, bytesMax: 100 }));
  output$.next({ ...idleOutput({ role: 'leader', term: 1 }), loads });
  // In a real node, the write starts in the same turn as the status change.
  const pendingWrite = store.commit([write(entries(2, 2, 'B'), hard(2))]);
  status = idleOutput({ role: 'follower', term: 2 }).status;
  await pendingWrite;
  await new Promise(setImmediate);
  t.deepEqual(errors, []);
  t.deepEqual(
    inputs.map((input) => input.kind === 'EntriesLoaded' && input.to),
    [2],
    'the first read started before the truncation',
  );
});

type Writable<T> = { -readonly [K in keyof T]: T[K] };

/** Runs the expiry stage on a state machine whose next expiry is at log time `next`. */
function setUpExpiry(next: number | null) {
  const clock = manualClock(1000);
  const logTime: Writable<LogTime> = { now: 0, entries: 0, next, isTimed: () => false };
  const stateMachine = { logTime } as unknown as StateMachine;
  const output$ = new Subject<Output>();
  const applied$ = new Subject<readonly Applied[]>();
  let requestCount = 0;
  scheduleExpiry({ clock, stateMachine }, { ...deriveStatusChanges(output$), applied$ }).subscribe(
    () => {
      requestCount += 1;
    },
  );
  const setLeaderTerm = (term: number | null): void =>
    output$.next({
      status: { role: term ? 'leader' : 'follower', term: term ?? 1 },
    } as unknown as Output);
  /** Applies a clock entry of `ms`, after which the next expiry is at `nextExpiry`. */
  const applyClockEntry = (ms: number, nextExpiry: number | null): void => {
    logTime.now += ms;
    logTime.entries += 1;
    logTime.next = nextExpiry;
    applied$.next([]);
  };
  /** Makes the node the leader, and applies its first clock entry. */
  const becomeLeader = (nextExpiry = next): void => {
    setLeaderTerm(1);
    clock.advance(0);
    applyClockEntry(0, nextExpiry);
    requestCount = 0;
  };
  return {
    clock,
    logTime,
    setLeaderTerm,
    becomeLeader,
    applyClockEntry,
    applied$,
    requestCount: () => requestCount,
  };
}

test('a new leader immediately requests a clock entry when a TTL is pending', (t) => {
  const { clock, setLeaderTerm, requestCount } = setUpExpiry(500);
  clock.advance(10_000);
  t.is(requestCount(), 0, 'a follower requests nothing');
  setLeaderTerm(1);
  clock.advance(0);
  t.is(requestCount(), 1);
  setLeaderTerm(null);
  clock.advance(10_000);
  setLeaderTerm(2);
  clock.advance(0);
  t.is(requestCount(), 2);
});

test('a leader requests one clock entry when the next expiry is due', (t) => {
  const { clock, becomeLeader, requestCount } = setUpExpiry(500);
  becomeLeader();
  clock.advance(499);
  t.is(requestCount(), 0);
  clock.advance(1);
  t.is(requestCount(), 1);
  clock.advance(10_000);
  t.is(requestCount(), 1, 'no second request is made until the first entry is applied');
});

test('a leader requests another clock entry if the previous one fell short of the expiry', (t) => {
  const { clock, becomeLeader, applyClockEntry, requestCount } = setUpExpiry(500);
  becomeLeader();
  clock.advance(500);
  applyClockEntry(350, 500);
  clock.advance(149);
  t.is(requestCount(), 1);
  clock.advance(1);
  t.is(requestCount(), 2);
});

test('expiries that are close together share one clock entry', (t) => {
  const { clock, becomeLeader, applyClockEntry, requestCount } = setUpExpiry(500);
  becomeLeader();
  clock.advance(500);
  applyClockEntry(500, 501);
  clock.advance(99);
  t.is(requestCount(), 1);
  clock.advance(1);
  t.is(requestCount(), 2);
});

test('a leader immediately requests another clock entry while expired items remain', (t) => {
  const { clock, becomeLeader, applyClockEntry, requestCount } = setUpExpiry(500);
  becomeLeader();
  clock.advance(500);
  applyClockEntry(500, 500);
  clock.advance(0);
  applyClockEntry(0, 500);
  clock.advance(0);
  t.is(requestCount(), 3);
  applyClockEntry(0, null);
  clock.advance(100_000);
  t.is(requestCount(), 3);
});

test('a leader reschedules the clock entry when an earlier expiry appears', (t) => {
  const { clock, logTime, becomeLeader, applied$, requestCount } = setUpExpiry(500);
  becomeLeader();
  clock.advance(100);
  logTime.next = 200;
  applied$.next([]);
  clock.advance(99);
  t.is(requestCount(), 0);
  clock.advance(1);
  t.is(requestCount(), 1);
});

const DAY_MS = 24 * 60 * 60 * 1000;
const INTERVALS: readonly [description: string, untilExpiryMs: number, intervalMs: number][] = [
  ['soon', 900, 900],
  ['in a few seconds', 3000, 1000],
  ['in a minute', 60_000, 15_000],
  ['in a month', 30 * DAY_MS, 60_000],
  ['in a year', 365 * DAY_MS, 60_000],
];
for (const [description, untilExpiryMs, intervalMs] of INTERVALS) {
  test(`a leader requests a clock entry after ${intervalMs} ms when the next expiry is ${description}`, (t) => {
    const { clock, becomeLeader, requestCount } = setUpExpiry(untilExpiryMs);
    becomeLeader();
    clock.advance(intervalMs - 1);
    t.is(requestCount(), 0);
    clock.advance(1);
    t.is(requestCount(), 1);
  });
}

test('a leader requests no clock entry when no TTL is pending', (t) => {
  const { clock, setLeaderTerm, requestCount } = setUpExpiry(null);
  setLeaderTerm(1);
  clock.advance(100_000);
  t.is(requestCount(), 0);
});

test('a clock entry that took long to commit is followed by another at once', (t) => {
  const { clock, setLeaderTerm, applyClockEntry, requestCount } = setUpExpiry(300_000);
  setLeaderTerm(1);
  clock.advance(0);
  clock.advance(600_000);
  applyClockEntry(5, 300_000);
  clock.advance(0);
  t.is(requestCount(), 2);
});

for (const [when, next] of [
  ['before', 300_000],
  ['only after', null],
] as const) {
  test(`a clock entry of an earlier term does not postpone the first request if a TTL is known ${when} it`, (t) => {
    const { clock, setLeaderTerm, applyClockEntry, requestCount } = setUpExpiry(next);
    setLeaderTerm(2);
    applyClockEntry(12, 300_000);
    clock.advance(0);
    t.is(requestCount(), 1);
  });
}

test('a slow clock entry is followed by another although one of an earlier term preceded it', (t) => {
  const { clock, setLeaderTerm, applyClockEntry, requestCount } = setUpExpiry(300_000);
  setLeaderTerm(2);
  clock.advance(0);
  applyClockEntry(12, 300_000);
  clock.advance(30_000);
  applyClockEntry(500, 300_000);
  clock.advance(0);
  t.is(requestCount(), 2);
});

for (const [commitMs, expected] of [
  [5, 0],
  [30_000, 1],
] as const) {
  test(`a write's clock entry that commits in ${commitMs} ms is followed by ${expected} more`, (t) => {
    const { clock, becomeLeader, applyClockEntry, requestCount } = setUpExpiry(DAY_MS);
    becomeLeader();
    clock.advance(10_000 + commitMs);
    applyClockEntry(10_000, DAY_MS);
    clock.advance(0);
    t.is(requestCount(), expected);
    if (expected > 0) applyClockEntry(commitMs, DAY_MS);
    clock.advance(59_999 - (expected > 0 ? 0 : commitMs));
    t.is(requestCount(), expected, 'the usual interval applies from the write of the last entry');
  });
}

test('a quiet follower collects entries for at most 25 ms, 64 entries or 32 KiB', (t) => {
  const { stateMachine, clock, subscription, turn } = setUpQuietFollower();
  turn(entry(1));
  clock.advance(24);
  turn(entry(2));
  t.is(stateMachine.applied, 0);
  clock.advance(1);
  for (const next of noops(3, 67)) turn(next);
  turn(makeEntry(68, 1, 'command', Buffer.alloc(32 << 10)));
  turn(entry(69));
  subscription.unsubscribe();
  clock.advance(25);
  t.deepEqual(
    stateMachine.batches.map(({ length }) => length),
    [2, 64, 2],
  );
  t.is(clock.firedCount(), 1);
});

for (const hasClient of [false, true]) {
  const ending = hasClient ? 'unless a client arrives' : 'and is then applied';
  test(`a full batch of collected entries waits for the log write, ${ending}`, async (t) => {
    const { stateMachine, clock, context, demand, turn } = setUpQuietFollower();
    turn(entry(1));
    Object.assign(context.log, { pendingCommit: Promise.resolve() });
    turn(...noops(2, 64));
    if (hasClient) demand.onClientMessages();
    t.is(stateMachine.applied, hasClient ? 64 : 0);
    await nextTick();
    clock.runDeferred();
    t.deepEqual(
      stateMachine.batches.map(({ length }) => length),
      [64],
    );
  });
}

const DEMANDS: Record<string, (follower: ReturnType<typeof setUpQuietFollower>) => unknown> = {
  'has a client': ({ demand }) => demand.onClientMessages(),
  'has a waiting request': ({ demand }) =>
    Object.assign(demand, { hasWaitingRequests: () => true }),
  'is watched': ({ context }) => Object.assign(context, { isWatched: () => true }),
  'is elected': ({ status }) => Object.assign(status, { role: 'leader' }),
  'has lost its leader': ({ status }) => Object.assign(status, { leader: null }),
  'is a learner': ({ status }) => Object.assign(status.configuration, { voters: [1, 3] }),
  'runs a custom machine': ({ stateMachine }) =>
    Object.assign(stateMachine, { isKeyValueDatabase: false }),
};

for (const [condition, cause] of Object.entries(DEMANDS)) {
  test(`a follower that ${condition} does not collect entries`, (t) => {
    const follower = setUpQuietFollower();
    follower.turn(entry(1));
    t.is(follower.stateMachine.applied, 0);
    cause(follower);
    follower.turn();
    follower.turn(entry(2));
    t.deepEqual(follower.stateMachine.batches, [[1], [2]]);
  });
}
