/**
 * `npm run benchmark -- round-trips`: counts the network round trips of operations beside etcd. Each host is
 * a network namespace, and every packet is delayed, so TCP's handshakes and windows are real. The
 * script runs itself again in namespaces of its own, and so leaves the computer's network alone.
 */
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { integer, matching } from '../../config/values.ts';
import { exportSecret } from '../../lib/cli/bench/harness.ts';
import { BENCH } from '../../lib/cli/syntax/bench.ts';
import { throwConfigError } from '../../lib/util/config-errors.ts';
import {
  canIsolate,
  ISOLATION_NEEDS,
  isIsolated,
  isolate,
} from '../../test/e2e/conditions/packet-network.ts';
import { detectEtcdVersion } from '../etcd-cluster.ts';
import { chooseSecret } from '../secret-support.ts';
import { runScript } from '../standalone.ts';
import { THIS_BUILD } from '../this-build.ts';
import { Hosts } from './hosts.ts';
import { measureSystem } from './measure.ts';
import { type Caller, type Figure, formatTables } from './table.ts';

/** `rates` comes last, because it adds a node. */
const GROUPS = ['starts', 'keys', 'watches', 'locks', 'queues', 'channels', 'rates'];
const CALLERS: readonly Caller[] = ['remote', 'leader', 'follower'];
const SYSTEMS = ['raftmq', 'etcd'];

const OPTIONS = {
  rows: defineList('the groups of rows', GROUPS),
  from: defineList('the places of the caller', CALLERS),
  systems: defineList('the systems to measure', SYSTEMS),
  rtt: ['MS', 'the round-trip time between any two hosts (default: 100)', integer(1, 1000)],
  samples: ['N', 'samples per figure, of which the best counts (default: 3)', integer(1, 20)],
  open: [null, 'run raftmq without a secret, and etcd without TLS for its clients'],
  build: ['DIR', 'measure the built raftmq checkout in DIR instead of this one'],
  json: BENCH.json,
} as const;

function defineList(subject: string, names: readonly string[]) {
  const name = `(?:${names.join('|')})`;
  const type = matching(`a list such as ${names}`, new RegExp(`^${name}(?:,${name})*$`));
  return ['LIST', `${subject} (default: ${names})`, type] as const;
}

function select<Name extends string>(names: readonly Name[], list?: string): readonly Name[] {
  return names.filter((name) => list?.split(',').includes(name) ?? true);
}

function runIsolated(): number {
  if (!canIsolate()) throwConfigError(`cannot create a network; that needs ${ISOLATION_NEEDS}`);
  const [program, ...args] = isolate([process.execPath, ...process.argv.slice(1)]);
  return spawnSync(program, args, { stdio: 'inherit' }).status ?? 1;
}

await runScript('Measures round trips over delayed links, beside etcd', OPTIONS, async (args) => {
  const values = args.options;
  const systems = select(SYSTEMS, values.systems);
  if (systems.includes('etcd') && detectEtcdVersion() === null)
    throwConfigError('etcd is not installed; install etcd and etcdctl, or pass --systems raftmq');
  if (!isIsolated()) return runIsolated();
  const build = resolve(values.build ?? THIS_BUILD);
  const secret = chooseSecret(build, Boolean(values.open));
  exportSecret(secret);
  const hosts = await Hosts.open(build);
  // This file system is in memory, so syncs take no time, and it ends with the namespace.
  process.chdir('/dev/shm');
  const plan = {
    groups: select(GROUPS, values.rows),
    callers: select(CALLERS, values.from),
    rttMs: values.rtt ?? 100,
    samples: values.samples ?? 3,
    isEncrypted: secret !== undefined && secret !== 'none',
  };
  const figures: Figure[] = [];
  try {
    for (const system of systems) {
      process.stderr.write(`Measuring ${system} with a round-trip time of ${plan.rttMs} ms\n`);
      for await (const figure of measureSystem(hosts, { ...plan, system })) {
        if (values.json) process.stdout.write(`${JSON.stringify(figure)}\n`);
        else figures.push(figure);
      }
    }
  } finally {
    process.stdout.write(formatTables(figures));
  }
  return 0;
});
