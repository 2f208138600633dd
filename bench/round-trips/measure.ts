import { statSync } from 'node:fs';
import { round3 } from '../../lib/cli/bench/stats.ts';
import { BURSTS } from './bursts.ts';
import { type Cluster, type ClusterOptions, startEtcd, startRaftmq } from './clusters.ts';
import { type Hosts, type Program, REMOTE } from './hosts.ts';
import type { Caller, Figure } from './table.ts';

export type Plan = ClusterOptions & {
  readonly system: string;
  readonly groups: readonly string[];
  readonly callers: readonly Caller[];
  readonly samples: number;
};

type Run = Plan & Cluster & { readonly hosts: Hosts; readonly remote: Program };

/** Starts a system, delays all links, and yields each figure once it is known. */
export async function* measureSystem(hosts: Hosts, plan: Plan): AsyncGenerator<Figure> {
  const cluster = await (plan.system === 'etcd' ? startEtcd : startRaftmq)(hosts, plan);
  const run = { ...plan, ...cluster, hosts, remote: hosts.startProgram(REMOTE) };
  const endDelay = await hosts.network.impair({ delayMs: plan.rttMs / 2 });
  await run.remote('connect', cluster.target);
  for (const group of plan.groups) {
    if (group === 'starts') yield* measureStarts(run);
    else if (group === 'rates') yield* measureRates(run);
    else yield* measureOperations(run, group);
  }
  await hosts.stopProcesses();
  await endDelay();
}

async function findShortest({ samples }: Run, measure: () => Promise<number>): Promise<number> {
  const times: number[] = [];
  while (times.length < samples) times.push(await measure());
  return Math.min(...times);
}

async function* measureStarts(run: Run): AsyncGenerator<Figure> {
  const { system, hosts, rttMs } = run;
  const starts = {
    'Connect and first put': () => run.remote('connect', run.target),
    'The command `put`': () => hosts.timeCommand(run.command('put', 'first', 'v')),
    'The command `get`': () => hosts.timeCommand(run.command('get', 'first')),
  };
  for (const [row, measure] of Object.entries(starts))
    yield {
      system,
      from: 'remote',
      row,
      trips: round3((await findShortest(run, measure)) / rttMs),
    };
}

async function* measureOperations(run: Run, group: string): AsyncGenerator<Figure> {
  const { system, callers, samples, rttMs } = run;
  for (const from of callers) {
    for (const [row, ms] of Object.entries(await run[from]('sample', group, samples, rttMs)))
      yield { system, from, row, trips: round3(ms / rttMs) };
  }
}

async function* measureRates(run: Run): AsyncGenerator<Figure> {
  const { system, hosts, rttMs, addNode } = run;
  const toFigure = (row: string, amount: number, ms: number): Figure => ({
    system,
    from: 'remote',
    row,
    per_trip: round3((rttMs * amount) / ms),
  });
  for (const [row, { count, megabytes = 1, isCommon }] of Object.entries(BURSTS)) {
    if (system === 'etcd' && !isCommon) continue;
    yield toFigure(row, count * megabytes, await findShortest(run, () => run.remote('burst', row)));
  }
  const file = `${system}.backup`;
  const backupMs = await hosts.timeCommand(run.backup(file));
  yield toFigure('MB of a backup', statSync(file).size / 1e6, backupMs);
  if (addNode === undefined) return;
  const bytes = await run.leader('snapshot');
  yield toFigure('MB of a snapshot for a new node', bytes / 1e6, await hosts.timeFromDial(addNode));
}
