import test from 'ava';
import { Subject } from 'rxjs';
import type { Input } from '../../../lib/raft/input.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { HealthSchedule } from '../../../lib/server/health/monitor.ts';
import { IdleDetector } from '../../../lib/server/turns/idle-detector.ts';
import { PauseDetector } from '../../../lib/server/turns/pause-detector.ts';
import { scheduleTicks } from '../../../streams/timers.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createNode, step } from '../raft/builders.ts';

const PROPOSAL: Input = {
  kind: 'Proposed',
  proposals: [{ requestId: 1, payload: Uint8Array.of(1) }],
};

/** Runs the only voter of a cluster until it has been the leader for a second. */
function startLeader(learners: readonly number[] = []) {
  const clock = manualClock();
  const state = createNode(1, { voters: [1], learners });
  const output$ = new Subject<Output>();
  const world = {
    topic: null as string | null,
    isDiskStalled: false,
    onSubscriber: (): void => {},
  };
  let heartbeats = 0;
  const submit = (input: Input): void => {
    const output = step(state, { now: clock.now(), inputs: [input] });
    if (output.heartbeat) heartbeats += 1;
    output$.next(output);
    if (output.write === null || world.isDiskStalled) return;
    const { log, hard } = state;
    submit({ kind: 'LogPersisted', last: log.last.index, epoch: log.epoch, term: hard.term });
  };
  const idle = new IdleDetector({
    hasAnyUnder: (prefix) => world.topic !== null && prefix.startsWith(world.topic),
    onChange: (listener) => Object.assign(world, { onSubscriber: listener }),
  });
  scheduleTicks(clock, output$, new PauseDetector(), { electionDelayMs: 0 }, idle).subscribe(
    submit,
  );
  /** Returns the number of heartbeats in the next `ms`. */
  const run = (ms: number): number => {
    const before = heartbeats;
    for (let elapsed = 0; elapsed < ms; elapsed += 10) clock.advance(10);
    return heartbeats - before;
  };
  submit({ kind: 'Tick' });
  run(2000);
  return { clock, state, idle, world, submit, run };
}

test('an idle single node sets no timer, and still leads and commits a minute later', (t) => {
  const { clock, state, submit, run } = startLeader();
  const [fired, { term, commit }] = [clock.firedCount(), state.status];
  run(60_000);
  t.is(clock.firedCount(), fired);
  submit(PROPOSAL);
  t.like(state.status, { role: 'leader', term, commit: commit + 1 });
  t.true(run(1000) > 0, 'periodic events catch up with the write');
  t.is(run(1000), 0);
});

test('an idle single node samples its health once per second, and at once for a write', (t) => {
  const { clock, idle, world, submit, run } = startLeader();
  let samples = 0;
  const monitor = { isAtRest: true, sample: () => (samples += 1) };
  new HealthSchedule(clock, monitor, idle);
  const countSamples = (action: () => unknown): number => {
    samples = 0;
    action();
    return samples;
  };
  const countPerSecond = (): number => {
    run(2000);
    return countSamples(() => run(4000)) / 4;
  };
  t.is(countPerSecond(), 1);
  monitor.isAtRest = false;
  t.is(countPerSecond(), 4, 'a node with a problem');
  monitor.isAtRest = true;
  t.is(countPerSecond(), 1);
  world.isDiskStalled = true;
  const samplesForWrite = countSamples(() => submit(PROPOSAL));
  t.is(samplesForWrite, 1);
  t.is(countPerSecond(), 4, 'a node with an unfinished write');
});

test('an idle single node sends heartbeats from the arrival of a subscriber until it leaves', (t) => {
  const { world, run } = startLeader();
  world.topic = 'raft.';
  world.onSubscriber();
  t.is(run(1000), 20);
  world.topic = null;
  run(100);
  t.is(run(1000), 0);
});

test('an idle single node takes turns for a dashboard, but not for a watcher', (t) => {
  const { world, run } = startLeader();
  world.topic = 'watch.status';
  world.onSubscriber();
  t.is(run(1000), 0);
  world.topic = 'page.';
  world.onSubscriber();
  t.is(run(1000), 20);
});

test('a single voter keeps sending heartbeats to a learner', (t) => {
  t.is(startLeader([2]).run(1000), 20);
});

test('an idle single node keeps leading and taking turns if its disk stalls during a write', (t) => {
  const { state, world, submit, run } = startLeader();
  world.isDiskStalled = true;
  submit(PROPOSAL);
  run(state.settings.diskStallMs + 10);
  t.is(state.status.role, 'leader');
  t.is(run(1000), 20);
});
