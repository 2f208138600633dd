/** More jobs become due than one clock entry promotes. The reference model has no such limit. */
import { makeEntry } from '../../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../../lib/raft/log-clock.ts';
import {
  NEWEST_VERSION,
  PREVIOUS_VERSION,
} from '../../../../lib/raft/membership/cluster-version.ts';
import { EPOCH_MS } from '../../../../lib/sim/env/host.ts';
import { expect, expectEqual } from '../scenario.ts';
import { createMemoryStateMachine, enableVersion, grantLease, txn } from './kv-driver.ts';
import { type AnyReply, QueueDriver } from './queue-driver.ts';

const BACKLOG = 3000;
const DAY_MS = 86_400_000;
const GROUP = { group: 'g' };

class BacklogDriver extends QueueDriver {
  wallMs = EPOCH_MS;
  readonly lease: number;

  constructor(version: number) {
    super(enableVersion(createMemoryStateMachine(), version));
    this.pass(0);
    this.lease = grantLease(this.machine, DAY_MS);
  }

  pass(ms: number, downtimeMs = 0): void {
    this.wallMs += ms + downtimeMs;
    const { machine, wallMs } = this;
    machine.apply([makeEntry(machine.applied + 1, 1, 'clock', encodeClock(ms, wallMs))]);
  }

  /** Publishes a backlog in other groups, and behind it two jobs of the group in the reverse order of their times. */
  publishBacklog(): void {
    for (let i = 0; i < BACKLOG; i += 1000) {
      const groups = Array.from({ length: 1000 }, (_, j) => `other${i + j}`);
      this.run('publish', { values: groups, groups, at: this.wallMs + 5000 });
    }
    this.run('publish', { values: ['second'], ...GROUP, at: this.wallMs + 5002 });
    this.run('publish', { values: ['first'], ...GROUP, at: this.wallMs + 5001 });
  }

  take(): { readonly claim: number; readonly ids: readonly number[] } {
    const { claim } = this.run('take', { lease: this.lease });
    return { claim, ids: this.machine.queues.readClaim('q', claim).map(({ id }) => id) };
  }

  checkOrder(way: string, last: string): void {
    expect(this.run('info').delayed > 2, `${way}: the backlog outlasts the first entry`);
    const { logTime } = this.machine;
    while ((logTime.next ?? Infinity) <= logTime.now) this.pass(1);
    const values = this.run('jobs', GROUP).jobs.map(({ value }: AnyReply) => value);
    expectEqual(values, ['first', 'second', last], `the order after ${way}`);
  }
}

/** Each prepares a job, and returns the write with which it becomes due. */
const WAYS: Readonly<Record<string, (driver: BacklogDriver) => () => unknown>> = {
  'a publish': (driver) => () => driver.run('publish', { values: ['x'], ...GROUP }),
  'a publish with a past time': (driver) => () =>
    driver.run('publish', { values: ['x'], ...GROUP, at: EPOCH_MS }),
  'a publish with keys': (driver) => () =>
    driver.run('publish', { values: ['x'], keys: ['k'], groups: ['g'] }),
  'a txn': (driver) => () =>
    driver.send(txn([], [{ op: 'queue.publish', queue: 'q', values: ['x'], ...GROUP }])),
  'a promotion'(driver) {
    const { ids } = driver.run('publish', { values: ['x'], ...GROUP, delay: DAY_MS });
    return () => driver.run('promote', { ids });
  },
  'the retry of a dead letter'(driver) {
    driver.run('publish', { values: ['x'], ...GROUP });
    driver.run('release', { ...driver.take(), as: 'dead' });
    return () => driver.run('retry');
  },
  'a retry that has given up its turn'(driver) {
    driver.run('configure', { maxRunningPerGroup: 1 });
    driver.run('publish', { values: ['x'], ...GROUP });
    const taken = driver.take();
    return () => driver.run('release', { ...taken, as: 'retry', delay: 0 });
  },
};

export function checkDueBacklog(): void {
  for (const [way, prepare] of Object.entries(WAYS)) {
    const driver = new BacklogDriver(NEWEST_VERSION);
    const makeDue = prepare(driver);
    driver.publishBacklog();
    driver.pass(0, 6000);
    const { delayed } = driver.run('info');
    makeDue();
    // Promoting a job that is due already must not move it.
    driver.run('promote', { ids: [driver.run('jobs', { ...GROUP, state: 'delayed' }).jobs[0].id] });
    if (way.includes('publish'))
      expectEqual(driver.run('info').delayed, delayed, `the backlog after ${way}`);
    driver.checkOrder(way, 'x');
  }
}

/** The outage spans the upgrade, so log time knows nothing of it. */
export function checkOlderBacklog(): void {
  const driver = new BacklogDriver(PREVIOUS_VERSION);
  driver.publishBacklog();
  const at = driver.wallMs + DAY_MS;
  const later = (value: string) =>
    driver.run('publish', { queue: 'later', values: [value], ...GROUP, at });
  later('older');
  enableVersion(driver.machine, NEWEST_VERSION);
  driver.pass(0, 6000);
  driver.run('publish', { values: ['x'], ...GROUP });
  later('newer');
  driver.checkOrder('an upgrade', 'x');
  driver.pass(at - driver.wallMs - 1);
  expectEqual(driver.run('info', { queue: 'later' }).ready, 0, 'the number of early jobs');
  driver.pass(1);
  const { jobs } = driver.run('jobs', { queue: 'later', state: 'ready' });
  expectEqual(
    jobs.map(({ value }: AnyReply) => value),
    ['older', 'newer'],
    'the order of the jobs with one time',
  );
}
