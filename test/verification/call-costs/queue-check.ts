import { randomUUID } from 'node:crypto';
import { QueueBurst } from '../../sim/workloads/order/queue-burst.ts';
import type { Build } from './build.ts';
import type { Verdict } from './check.ts';
import type { Rule } from './judge.ts';
import { createTraffic } from './link.ts';
import { LockstepClient } from './lockstep-client.ts';
import type { QueueProgram } from './queue-programs.ts';
import { makeCalls, whileReading } from './run.ts';

type QueueRun = {
  readonly roundTrips: number;
  readonly slowestCall: number;
  readonly entries: number;
  readonly failures: readonly Error[];
  readonly disorder: string | null;
};

/** Runs a program for queues on a build and on the reference build, if there is one, and applies the limits. */
export async function checkQueueProgram(
  program: QueueProgram,
  build: Build,
  reference: Build | null,
): Promise<Verdict> {
  const [run, old] = await Promise.all([
    runQueueProgram(build, program),
    reference && runQueueProgram(reference, program),
  ]);
  const onlyPublishes = program.calls.every(({ call }) => call.op === 'publish');
  const limits = (onlyPublishes && old) || program.limits;
  const messages: Partial<Record<Rule, string | false | null>> = {
    call:
      run.slowestCall > (limits?.slowestCall ?? Number.MAX_VALUE) &&
      `a call took ${run.slowestCall} round trips; the limit is ${limits?.slowestCall}`,
    entries:
      limits !== null &&
      run.entries > limits.entries &&
      `the calls made ${run.entries} log entries; the limit is ${limits.entries}`,
    failures: run.failures.length > 0 && `${run.failures.length} calls failed: ${run.failures[0]}`,
    order: run.disorder,
  };
  return {
    violations: Object.entries(messages).flatMap(([rule, message]) =>
      message ? { rule: rule as Rule, message } : [],
    ),
    counts: summarize(run) + (old ? `; reference: ${summarize(old)}` : ''),
  };
}

async function runQueueProgram(build: Build, { calls, loss }: QueueProgram): Promise<QueueRun> {
  const burst = new QueueBurst(randomUUID());
  await burst.prepare(build.admin);
  const lockstep = new LockstepClient(build);
  const { client, link } = lockstep;
  let costs: Omit<QueueRun, 'disorder'>;
  try {
    await lockstep.complete(client.delete('none'));
    link.traffic = createTraffic();
    const outcomes = await whileReading(
      build,
      (reader) => burst.read(reader),
      () => makeCalls(lockstep, calls, loss, ({ call }) => burst.call(client, call)),
    );
    costs = {
      roundTrips: Math.max(...outcomes.map(({ endedAt }) => endedAt)),
      slowestCall: Math.max(...outcomes.map((it) => it.endedAt - it.startedAt)),
      entries: link.traffic.entries,
      failures: burst.failures,
    };
  } finally {
    await lockstep.close();
  }
  return { ...costs, disorder: await burst.check(build.admin) };
}

function summarize({ roundTrips, slowestCall, entries, failures, disorder }: QueueRun): string {
  const counts = `${roundTrips} round trips, ${slowestCall} for the slowest call, ${entries} log entries`;
  return `${counts}, ${failures.length} failed calls${disorder ? ', out of order' : ''}`;
}
