/**
 * The soak test: three clusters of real processes under a steady load, through calm phases and phases
 * of overlapping faults. docs/internals/testing.md describes its checks.
 *
 *     npm run soak -- --minutes N [--seed S] [--build DIR] [--open] [--ignore-timing] [--quick]
 */
import { randomInt } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { chooseSecret } from '../../../bench/secret-support.ts';
import { exportSecret } from '../../../lib/cli/bench/harness.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { until } from '../../support/wait.ts';
import { ProxyNetwork } from '../conditions/proxy-network.ts';
import { retryUntilDone } from '../support/cluster.ts';
import { type Audit, type Fault, importAll, type Soak, type Workload } from './context.ts';
import { exitWithUsage, findBinary, Harness, parseFlags, parsePositive } from './harness.ts';
import { startHosts } from './hosts/hosts.ts';
import { Load } from './load.ts';
import { Nemesis } from './nemesis.ts';
import { INITIAL_MEMBERS, Phases } from './phases.ts';
import { readProcess } from './process-usage.ts';
import { JobCounts } from './queues/job-counts.ts';
import { Requests } from './requests.ts';
import { RECOVERY_TIMEOUT_MS, type SupervisedCluster } from './supervised-cluster.ts';
import type { Target } from './target.ts';

const THIS_BUILD = fileURLToPath(new URL('../../../..', import.meta.url));
const LEDGER_NODE = fileURLToPath(new URL('./programs/ledger-node.js', import.meta.url));
/** The workloads use operations that this cluster version added. */
const REQUIRED_VERSION = 4;

const flags = parseFlags({
  minutes: { type: 'string', default: '10' },
  seed: { type: 'string', default: `${randomInt(1_000_000)}` },
  build: { type: 'string', default: THIS_BUILD },
  open: { type: 'boolean', default: false },
  'ignore-timing': { type: 'boolean', default: false },
  quick: { type: 'boolean', default: false },
});
const minutes = parsePositive('--minutes', flags.minutes);
const binary = findBinary('--build', flags.build);
const checksTiming = !flags['ignore-timing'];
// A new member replays up to 64 MiB of log while the load continues. On a busy computer, it gets a
// fraction of a core for that.
const recoveryTimeoutMs = (checksTiming ? 1 : 3) * RECOVERY_TIMEOUT_MS;
const seed = Number(flags.seed);
if (!/^\d{1,9}$/.test(flags.seed)) {
  exitWithUsage(`--seed must be an integer from 0 to 999999999, but it is "${flags.seed}"`);
}
if (process.platform !== 'linux')
  exitWithUsage('the soak test needs Linux, because it reads /proc');
// Every node, client, command and preset of the run inherits the variable.
const secret = chooseSecret(flags.build, flags.open);
exportSecret(secret);

async function startTarget(cluster: SupervisedCluster): Promise<Target> {
  await cluster.startAll();
  await until(
    `cluster version ${REQUIRED_VERSION}`,
    () => Promise.all(cluster.members.map((id) => cluster.status(id))),
    (all) => all.every((status) => (status?.clusterVersion ?? 1) >= REQUIRED_VERSION),
  );
  return { cluster, requests: new Requests(), claimed: new Set() };
}

async function startClusters(harness: Harness): Promise<Soak> {
  const { report } = harness;
  // An empty `wal` restores the default segment size, which `ProcessCluster` reduces.
  const shape = {
    nodes: INITIAL_MEMBERS.length,
    reserve: 1,
    settings: { wal: {} },
    recoveryTimeoutMs,
  };
  process.env['SOAK_BINARY'] = binary;
  const links = new ProxyNetwork(['peer', 'events']);
  const kv = await harness.createCluster({ name: 'kv', binary, network: links, ...shape });
  const machine = await harness.createCluster({ name: 'machine', binary: LEDGER_NODE, ...shape });
  const targets = { kv: await startTarget(kv), machine: await startTarget(machine) };
  const isThisBuild = flags.build === THIS_BUILD;
  const { nodes } = shape;
  const hosts = await startHosts(harness, { binary, isThisBuild, nodes, seed, recoveryTimeoutMs });
  const { clusterVersion = REQUIRED_VERSION } = await retryUntilDone(() => kv.client.status());
  const [load, jobCounts] = [new Load(report), new JobCounts()];
  return {
    report,
    load,
    jobCounts,
    links,
    binary,
    clusterVersion,
    checksTiming,
    hosts,
    ...targets,
  };
}

async function startWorkloads(soak: Soak): Promise<ReadonlyMap<string, Audit>> {
  const audits = new Map<string, Audit>();
  for (const [name, { start }] of await importAll<{ start: Workload }>('workloads')) {
    const audit = await start(soak, derivePrng(seed, 'workload', name));
    if (audit) audits.set(name, audit);
  }
  return audits;
}

await Harness.run(async (harness) => {
  const { report } = harness;
  report.print(`soak test of ${binary}: --minutes ${minutes} --seed ${seed}`);
  report.print((secret ?? 'none') === 'none' ? 'the nodes are open' : 'the nodes have a secret');
  report.print(`logs: ${report.directory}`);
  const soak = await startClusters(harness);
  const modules = await importAll<{ faults: readonly Fault[] }>('faults');
  const faults = [...modules.values()]
    .flatMap((module) => module.faults)
    .filter(({ isTimed, hasOwnCluster }) => !flags.quick || !(isTimed || hasOwnCluster))
    .filter(({ lane }) => lane !== 'hosts' || soak.hosts !== null)
    .filter(({ needsSharedNodes }) => !needsSharedNodes || soak.hosts?.sharedIds.length);
  const phases = new Phases(soak, {
    durationMs: minutes * 60_000,
    audits: await soak.load.hold(() => startWorkloads(soak)),
    nemesis: new Nemesis(soak, seed, faults),
  });
  harness.addSummary(() => {
    phases.printTables();
    report.printFields('Queues', soak.jobCounts);
    if (soak.hosts) report.printFields('Hosts', soak.hosts.counts);
    const { memoryMib = 0, cpuMs = 0 } = readProcess(process.pid) ?? {};
    const percent = Math.round((cpuMs * 100) / report.elapsedMs);
    report.print(`The harness itself used ${percent}% of a core, and ends with ${memoryMib} MiB.`);
  });
  await phases.run();
});
