import { makeEntry } from '../../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../../lib/raft/log-clock.ts';
import { createMemoryStateMachine, enableVersion, grantLease } from '../state-machine-fixture.ts';
import { type AnyReply, QueueDriver } from './queues-fixture.ts';

export const START_MS = Date.UTC(2030, 0);
/** Longer than any backoff. */
export const LONG_MS = 4_000_000;

/** A driver at cluster version 7, whose leader has a wall clock. */
export class TimedDriver extends QueueDriver {
  wallMs = START_MS;
  /** A lease that does not expire. */
  readonly lease: number;

  constructor(version = 7) {
    super(enableVersion(createMemoryStateMachine(), version));
    this.pass(0);
    this.lease = grantLease(this.machine, 3e10);
  }

  /** @param wallMs The time that passes on the wall clock, which also runs during a downtime. */
  pass(ms: number, wallMs = ms): void {
    this.wallMs += wallMs;
    const payload = encodeClock(ms, this.wallMs);
    this.machine.apply([makeEntry(this.machine.applied + 1, 1, 'clock', payload)]);
  }

  publish(value: unknown, args: object = {}): number {
    return this.run('publish', { values: [value], ...args }).ids[0];
  }

  get(job: number | string, queue = 'q'): AnyReply {
    return this.run('get', typeof job === 'string' ? { queue, key: job } : { queue, job }).job;
  }

  /** Takes one job and settles it, and returns its value, or undefined if none is ready. */
  finish(release?: object): unknown {
    const { claim, ids, jobs } = this.take(this.lease);
    if (claim) this.run(release ? 'release' : 'ack', { claim, ids, ...release });
    return jobs[0]?.value;
  }

  /** Lets one process take jobs from each queue and die, and returns their values. */
  crash(limit = 1, queues = ['q'], args: object = {}): unknown[] {
    const taken = queues.flatMap(
      (queue) =>
        this.take(grantLease(this.machine), limit, { queue, worker: 'host:1', ...args }).jobs,
    );
    this.pass(1000);
    return taken.map(({ value }) => value);
  }
}
