import { setTimeout as pause } from 'node:timers/promises';
import { integer } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { program } from '../lib/cli/bench/harness.ts';
import { median, tableOf } from '../lib/cli/bench/measure.ts';
import { BENCH } from '../lib/cli/options.ts';
import { connect } from '../lib/client/client.ts';
import { refuse } from '../lib/kit/refuse.ts';
import { Writes } from './write-tracker.ts';

const { data, json } = BENCH;

/** In ms: the longest time without an acknowledgement until a node returned, and after that. */
const GAPS = tableOf('killed', 'gap_ms', 'return_gap_ms');
const TOTALS = tableOf(
  'gap_ms_median',
  'gap_ms_max',
  'begun',
  'acknowledged',
  'unknown',
  'rejected',
);

/** Time for the new leader before the old one returns, and for that one before the next kill. */
const SETTLE_MS = 1_000;
/** Only a cluster that hangs takes no write for so long. */
const LAST_MS = 60_000;

/**
 * `npm run bench:failover`: afterwards every node must hold every acknowledged write once, and the nodes must
 * be equal, or it fails.
 */
await program(
  {
    measures: 'how long no write is acknowledged when the leader goes',
    options: {
      nodes: ['K', 'nodes of the cluster (5)'],
      kills: ['N', 'how often the leader is killed (10)', integer(1, 1000)],
      rate: ['N', 'writes begun each second (500)', integer(1, 100_000)],
      clean: [null, 'ask the leader to stop (SIGTERM) instead of killing it'],
      data,
      json,
    },
    way: () => 'library',
    usual: { nodes: 5 },
  },
  async (frame, { kills = 10, rate = 500, clean = false }) => {
    if (frame.options.nodes < 3) refuse('--nodes: no fewer than 3 go on without their leader');
    const done = clean ? 'stopped' : 'killed';
    frame.say(`${rate} writes begun a second, the leader ${done} ${kills} times\n\n${GAPS.head}`);
    const cluster = await frame.start('data');
    await cluster.ready();
    const endpoints = new Map(cluster.addresses.map(({ id, client }) => [id, client]));
    const client = frame.keep(connect({ endpoints: [...endpoints.values()] }));
    const loop = frame.keep(new Writes(client).begin(rate));
    await loop.progress(1);
    const gaps: Gap[] = [];
    for (let i = 0; i < kills; i++) {
      const gap = await endLeader(cluster, loop, clean);
      gaps.push(gap);
      frame.figures(gap, GAPS.row(gap));
    }
    await loop.close();
    frame.say('\nreading everything back from every node');
    // that may take its time where many want the processors
    const { rev } = await client.put('last', true, { timeoutMs: LAST_MS });
    const nodes = [...endpoints].map(([id, endpoint]) => {
      return [id, frame.keep(connect({ endpoints: [endpoint], follow: false }))] as const;
    });
    const faults = await loop.faultsAt(new Map(nodes), rev);
    for (const fault of faults) frame.warn(fault);
    const record = summary(gaps, loop);
    frame.figures({ ...record, faults }, `\n${TOTALS.head}\n${TOTALS.row(record)}`);
    const isKept = faults.length === 0;
    if (isKept)
      frame.say('every acknowledged write is on every node, once, and the nodes are equal');
    return isKept;
  },
);

type Gap = Awaited<ReturnType<typeof endLeader>>;

async function endLeader(cluster: RaftmqCluster, loop: Writes, clean: boolean) {
  const killed = await cluster.leaderId();
  const killedAt = performance.now();
  await cluster.end(killed, clean ? 'stop' : 'kill');
  await loop.progress(1);
  await pause(SETTLE_MS);
  const bootedAt = performance.now();
  cluster.boot(killed);
  await cluster.answers(killed);
  await pause(SETTLE_MS);
  return {
    killed,
    gap_ms: Math.round(loop.longestGap(killedAt, bootedAt)),
    return_gap_ms: Math.round(loop.longestGap(bootedAt, performance.now())),
  };
}

function summary(gaps: readonly Gap[], loop: Writes) {
  const all = gaps.map(({ gap_ms }) => gap_ms);
  return {
    kills: gaps.length,
    gap_ms_median: median(all),
    gap_ms_max: Math.max(...all),
    return_gap_ms_max: Math.max(...gaps.map(({ return_gap_ms }) => return_gap_ms)),
    begun: loop.begun,
    acknowledged: loop.acknowledged.size,
    unknown: loop.unknown.size,
    rejected: loop.rejected.size,
  };
}
