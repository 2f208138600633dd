import test from 'ava';
import { firstValueFrom, Subject, toArray } from 'rxjs';
import { readSegment } from '../../../lib/diagnostics/recorder/read-recording.ts';
import { FlightRecorder } from '../../../lib/diagnostics/recorder/recorder.ts';
import { SegmentRing } from '../../../lib/diagnostics/recorder/ring.ts';
import { segmentName } from '../../../lib/diagnostics/recorder/segment.ts';
import type { Input } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { createState } from '../../../lib/raft/state/init.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { step } from '../../../lib/raft/step.ts';
import { realClock } from '../../../lib/server/common/clock.ts';
import { Timer } from '../../../lib/server/common/timer.ts';
import {
  isUrgent,
  mergeSummaries,
  type OutputSummary,
  summarizeOutput,
} from '../../../lib/server/turns/output-summary.ts';
import { PauseDetector } from '../../../lib/server/turns/pause-detector.ts';
import { TurnFilter } from '../../../lib/server/turns/turn-filter.ts';
import { withRecorder } from '../../../lib/server/turns/turn-recorder.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { totalLength } from '../../../lib/transport/retained-bytes.ts';
import { InvariantViolation } from '../../../lib/util/errors.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { version } from '../../../lib/util/version.ts';
import { batchInputs } from '../../../streams/operators/batch-inputs.ts';
import { batchMap } from '../../../streams/operators/batch-map.ts';
import { bufferBurst } from '../../../streams/operators/buffer-burst.ts';
import { fromSocket } from '../../../streams/operators/from-socket.ts';
import { scheduleTicks } from '../../../streams/timers.ts';
import { idleOutput } from '../../support/idle-output.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createNode, from, heartbeat, SETTINGS } from '../raft/builders.ts';

const tick: Input = { kind: 'Tick' };
const unreachable = (peer: number): Input => ({ kind: 'Unreachable', peer });

test('batchInputs limits the size of a turn and keeps the remaining inputs in order', (t) => {
  const clock = manualClock();
  const source = new Subject<Input>();
  const peers: number[][] = [];
  source.pipe(batchInputs(clock, 2)).subscribe(({ inputs }) => {
    peers.push(inputs.map((input) => (input.kind === 'Unreachable' ? input.peer : 0)));
  });

  for (const peer of [1, 2, 3, 4, 5]) source.next(unreachable(peer));
  clock.runDeferred();
  source.next(unreachable(6));
  clock.runDeferred();
  clock.runDeferred();

  t.deepEqual(peers, [
    [1, 2],
    [3, 4],
    [5, 6],
  ]);
});

test('batchInputs starts a turn before further I/O, except that a tick waits for the sockets', (t) => {
  const manual = manualClock();
  const beforeIo: (() => void)[] = [];
  const clock = { ...manual, next: (task: () => void) => void beforeIo.push(task) };
  const source = new Subject<Input>();
  const turns: (readonly Input[])[] = [];
  source.pipe(batchInputs(clock, 9)).subscribe(({ inputs }) => turns.push(inputs));

  source.next(unreachable(1));
  beforeIo.pop()?.();
  t.deepEqual(turns.splice(0), [[unreachable(1)]]);
  source.next(tick);
  source.next(unreachable(2));
  t.is(beforeIo.length, 0);
  manual.runDeferred();
  t.deepEqual(turns, [[tick, unreachable(2)]]);
});

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('batchInputs holds an input until another one starts a turn or its delay is over', (t) => {
  const clock = manualClock();
  const source = new Subject<Input>();
  const sizes: number[] = [];
  const maxDelayMs = (input: Input): number => (input.kind === 'Unreachable' ? input.peer : 0);
  const subscription = source
    .pipe(batchInputs(clock, 9, maxDelayMs))
    .subscribe(({ inputs }) => sizes.push(inputs.length));
  const after = (ms: number, ...inputs: Input[]): number[] => {
    for (const input of inputs) source.next(input);
    clock.advance(ms);
    clock.runDeferred();
    return sizes.splice(0);
  };

  t.deepEqual(after(3, unreachable(5)), []);
  t.deepEqual(after(2, unreachable(5)), [2], 'a later input does not extend the delay');
  t.deepEqual(after(1, unreachable(5), tick), [2]);
  t.deepEqual(after(1000, unreachable(Number.POSITIVE_INFINITY)), []);
  t.deepEqual(after(0, tick), [2]);
  source.next(unreachable(5));
  subscription.unsubscribe();
  clock.advance(1000);
  t.is(clock.firedCount(), 1, 'the other timers were cancelled');
});

test('bufferBurst groups the messages that are waiting, and loses none when the socket closes', async (t) => {
  async function* socket() {
    yield* [1, 2, 3];
    await nextTick();
    yield 4;
    await nextTick();
    yield* [5, 6];
  }
  await nextTick();
  const bursts$ = fromSocket(socket(), realClock).pipe(bufferBurst(realClock), toArray());
  t.deepEqual(await firstValueFrom(bursts$), [[1, 2, 3], [4], [5, 6]]);
});

test('fromSocket yields to the event loop after a burst, by size or by count', async (t) => {
  const clock = manualClock();
  const frames = (bytes: number): readonly Uint8Array[] => [new Uint8Array(bytes)];
  async function* socket() {
    for (let i = 0; i < 6; i += 1) yield frames(1 << 20);
    for (let i = 0; i < 300; i += 1) yield frames(10);
  }
  const read: number[] = [];
  const bursts: number[] = [];
  fromSocket(socket(), clock, totalLength, totalLength).subscribe((bytes) => read.push(bytes));
  for (let i = 0; i < 6; i += 1) {
    await nextTick();
    bursts.push(read.length);
    clock.runDeferred();
  }
  t.deepEqual(bursts, [2, 4, 6, 262, 306, 306]);
});

/** Returns a batch function that finishes or fails when the test says so. */
function manualWork(): {
  readonly work: (batch: readonly number[]) => Promise<string>;
  readonly batches: (readonly number[])[];
  readonly finish: () => Promise<void>;
  readonly fail: (reason: Error) => Promise<void>;
} {
  const batches: (readonly number[])[] = [];
  let settle: { resolve: (value: string) => void; reject: (reason: Error) => void } | null = null;
  const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  return {
    batches,
    work: (batch) => {
      batches.push(batch);
      return new Promise((resolve, reject) => {
        settle = { resolve, reject };
      });
    },
    finish: () => {
      settle?.resolve(`finished ${batches.at(-1)?.join(' ')}`);
      return nextTick();
    },
    fail: (reason) => {
      settle?.reject(reason);
      return nextTick();
    },
  };
}

test('batchMap splits batches by weight and gives an overweight value its own batch', async (t) => {
  const { work, batches, finish } = manualWork();
  const source = new Subject<number>();
  const limit = { weightOf: (value: number) => value, weightMax: 5 };
  source.pipe(batchMap(work, 10, limit)).subscribe();
  for (const value of [1, 2, 3, 4, 9, 0, 5]) source.next(value);
  for (let i = 0; i < 5; i += 1) await finish();
  t.deepEqual(batches, [[1], [2, 3], [4], [9], [0, 5]]);
});

test('batchMap starts no further batch after unsubscription', async (t) => {
  const { work, batches, finish } = manualWork();
  const source = new Subject<number>();
  const subscription = source.pipe(batchMap(work, 10)).subscribe();
  source.next(1);
  source.next(2);
  subscription.unsubscribe();
  await finish();
  t.is(batches.length, 1);
});

test('batchMap fails with an InvariantViolation when too many values are waiting', (t) => {
  const { work } = manualWork();
  const source = new Subject<number>();
  const errors: unknown[] = [];
  source.pipe(batchMap(work, 2)).subscribe({ error: (reason) => errors.push(reason) });
  for (const value of [1, 2, 3]) source.next(value);
  t.deepEqual(errors, []);
  source.next(4);
  t.true(errors[0] instanceof InvariantViolation);
});

test('withRecorder returns the output of step, and records a turn that throws', async (t) => {
  const disk = new MemoryDisk();
  const owner = { cluster: 'test', node: 1, incarnation: 1 };
  const options = { owner, version: version(), clock: manualClock(), logger: SILENT };
  const recorder = new FlightRecorder(await SegmentRing.open(disk, 1 << 20), options);
  const configurations = [{ index: 0, configuration: votersOnly([1, 2, 3]) }];
  const state = createState({ id: 1, configurations, settings: SETTINGS, seed: 1 });
  const recordedStep = withRecorder(step, recorder);

  const first = recordedStep({ state }, { now: 1, inputs: [tick] });
  t.is(first.state, state);
  const reason = new Error('a bug');
  const throwingStep = withRecorder(() => {
    throw reason;
  }, recorder);
  t.is(
    t.throws(() => throwingStep(first, { now: 2, inputs: [tick, tick] })),
    reason,
  );
  await recorder.close();

  const file = await disk.open(segmentName(1));
  const { turns } = readSegment(await file.read(0, await file.size()), 'it');
  t.deepEqual(
    turns.map(({ turn }) => turn),
    [
      { now: 1, inputs: [tick] },
      { now: 2, inputs: [tick, tick] },
    ],
  );
  t.not(turns[0]?.digest, null);
  t.is(turns[1]?.digest, null);
});

const { after } = realClock;

const DAY_MS = 24 * 60 * 60 * 1000;

test('the real clock does not fire a months-long timer immediately', async (t) => {
  const fired: string[] = [];
  const cancels = [30 * DAY_MS, 2 ** 31, 365 * DAY_MS, Number.MAX_SAFE_INTEGER].map((ms) =>
    after(ms, () => fired.push(`${ms}`)),
  );
  await new Promise<void>((resolve) => void after(20, resolve));
  t.deepEqual(fired, []);
  for (const cancel of cancels) cancel();
});

test('the real clock does not fire a timer early', async (t) => {
  let earlyCount = 0;
  for (let i = 0; i < 10; i += 1) {
    const due = realClock.now() + 1.9;
    await new Promise<void>((resolve) => void after(1.9, resolve));
    if (realClock.now() < due) earlyCount += 1;
  }
  // A process that is paused between two statements can still observe an early timer.
  t.true(earlyCount < 5);
});

test('the real clock does not fire a canceled timer', async (t) => {
  let fired = 0;
  const count = (): void => {
    fired += 1;
  };
  after(1, count)();
  after(1, count);
  await new Promise<void>((resolve) => void after(30, resolve));
  t.is(fired, 1);
});

test('Timer keeps one timeout pending: start replaces it and stop cancels it', (t) => {
  const clock = manualClock(0);
  const firedAt: number[] = [];
  const timer = new Timer(clock, () => firedAt.push(clock.now()));
  timer.start(10);
  timer.start(20);
  t.true(timer.isPending);
  clock.advance(20);
  t.false(timer.isPending);
  timer.start(5);
  clock.advance(5);
  timer.start(5);
  timer.stop();
  clock.advance(100);
  t.deepEqual(firedAt, [20, 25]);
});

test('a repeated heartbeat is skipped without a turn, but still postpones the election', (t) => {
  const clock = manualClock();
  const state = createNode(1);
  const turnFilter = new TurnFilter(clock);
  const output$ = new Subject<Output>();
  output$.subscribe((output) => turnFilter.onOutput(output));
  const ticks: number[] = [];
  scheduleTicks(clock, output$, new PauseDetector(), turnFilter).subscribe(() =>
    ticks.push(clock.now()),
  );
  const isAccepted = (term: number, round: number, sender = 2): boolean => {
    const input = from(sender, heartbeat(term, round));
    if (!turnFilter.acceptHeartbeat(input)) return false;
    output$.next(step(state, { now: clock.now(), inputs: [input] }));
    return true;
  };
  t.true(isAccepted(1, 1));
  const dueAt = state.electionDeadline;
  clock.advance(50);
  t.false(isAccepted(1, 1));
  clock.advance(dueAt - 50);
  t.deepEqual(ticks, []);
  clock.advance(50);
  t.deepEqual(ticks, [dueAt + 50]);
  t.true(isAccepted(1, 2), 'a new round is accepted');
  t.true(isAccepted(2, 2, 3), 'a heartbeat from a new leader is accepted');
  t.true(isAccepted(1, 2), 'a stale heartbeat is accepted, so that its sender learns the term');
  output$.next(step(state, { now: clock.now() + 1000, inputs: [] }));
  t.true(isAccepted(2, 2, 3), 'a campaigning node accepts a repeated heartbeat');
  clock.advance(50);
  t.false(isAccepted(2, 2, 3));
  step(state, { now: clock.now() + 1000, inputs: [] });
  const rejection = from(2, { kind: 'PreVoteReply', term: 3, granted: false });
  output$.next(step(state, { now: clock.now(), inputs: [rejection] }));
  t.is(
    turnFilter.electionDelayMs,
    0,
    'heartbeats from a former leader do not postpone the election',
  );
});

test('batchInputs puts an input that is fed back during a turn into the next turn', (t) => {
  const clock = manualClock();
  const source = new Subject<Input>();
  const trace: string[] = [];
  const turns = source.pipe(batchInputs(clock, 100));
  turns.subscribe(({ inputs }) => {
    trace.push(`turn of ${inputs.length}`);
    if (inputs.includes(tick)) source.next(unreachable(7));
    trace.push('turn ended');
  });

  source.next(tick);
  clock.runDeferred();
  t.deepEqual(trace, ['turn of 1', 'turn ended']);
  clock.runDeferred();
  t.deepEqual(trace.slice(2), ['turn of 1', 'turn ended']);
});

test('batchMap completes only after the current and the waiting batches have finished', async (t) => {
  const { work, finish } = manualWork();
  const source = new Subject<number>();
  const trace: string[] = [];
  source
    .pipe(batchMap(work, 10))
    .subscribe({ next: (result) => trace.push(result), complete: () => trace.push('end') });
  source.next(1);
  source.next(2);
  source.complete();
  t.deepEqual(trace, []);
  await finish();
  await finish();
  t.deepEqual(trace, ['finished 1', 'finished 2', 'end']);
});

const LEADER_STATUS: Partial<RaftStatus> = {
  role: 'leader',
  term: 2,
  leader: 1,
  commit: 5,
  last: 9,
};
const output = (overrides: Partial<RaftStatus> = {}): Output =>
  idleOutput({ ...LEADER_STATUS, ...overrides });
const summary = (
  overrides: Partial<OutputSummary> = {},
  status: Partial<RaftStatus> = {},
): OutputSummary => ({
  ...summarizeOutput(output(status)),
  ...overrides,
});

test('mergeSummaries concatenates lists, keeps the newer values and drops entries', (t) => {
  const older = summary({
    accepted: [{ requestIds: [1], first: 6, term: 2 }],
    applyBatch: { upTo: 5, entries: [makeEntry(5, 2, 'noop')], install: null },
  });
  const newer = summary({
    accepted: [{ requestIds: [2, 3], first: 7, term: 2 }],
    readable: [{ requestIds: [9], index: 6 }],
    status: output({ commit: 6 }).status,
  });
  t.deepEqual(mergeSummaries(older, newer), {
    ...newer,
    accepted: [...older.accepted, ...newer.accepted],
    applyBatch: { upTo: 5, entries: [], install: null },
  });
});

for (const overrides of [
  { role: 'follower' },
  { term: 3 },
  { leader: 2 },
] as Partial<RaftStatus>[]) {
  test(`a leadership change is urgent and is never merged: ${JSON.stringify(overrides)}`, (t) => {
    t.true(isUrgent(summary({}, overrides), summary()));
    t.is(mergeSummaries(summary(), summary({}, overrides)), null);
  });
}
