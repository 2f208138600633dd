/**
 * `npm run benchmark -- gateway`: puts and linearizable gets through `raftmq gateway`, beside etcd's HTTP
 * gateway, and the CPU time of a large change for many watchers.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { matching } from '../config/values.ts';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { createToken, formatTokenFile } from '../lib/gateway/access/token-file.ts';
import { detectEtcdVersion, startEtcd } from './etcd-cluster.ts';
import { type LoadedSystem, openFleetLoad } from './fleet-load.ts';
import { compareWatchers, type WatchedGateway } from './gateway-watchers.ts';
import { findCommand, startOtherBuilds } from './other-build.ts';
import { compareInSlices, PEER_OPTIONS, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';

const MAIN = fileURLToPath(new URL('../lib/cli/main.js', import.meta.url));
const targetModule = new URL('./http-target.js', import.meta.url).href;
/** The gateway is listed like a node, so that its CPU time counts. */
const GATEWAY_ID = 0;
const LOADS = 'requests,watchers';

await runStandalone(
  {
    measures: 'puts and gets over 64 HTTP connections, and a 400 kB change for 200 watchers',
    options: {
      loads: [
        'LIST',
        `the loads to run (default: ${LOADS})`,
        matching('requests, watchers or both', /^(requests|watchers)(,(requests|watchers))?$/),
      ],
      ...SLICE_OPTIONS,
      ...PEER_OPTIONS,
    },
    defaults: { ...SLICE_DEFAULTS, nodes: 3, keys: [1000] },
  },
  async (harness, { loads = LOADS, other, 'no-peers': noPeers }) => {
    const gateways = [await startGateway(harness, await harness.startCluster('raftmq'), MAIN)];
    for (const cluster of await startOtherBuilds(harness, other))
      gateways.push(await startGateway(harness, cluster, findCommand(cluster.checkout)));
    if (loads.includes('requests'))
      await compareRequests(
        harness,
        gateways.map(({ loaded }) => loaded),
        !noPeers,
      );
    if (loads.includes('watchers')) await compareWatchers(harness, gateways);
    return true;
  },
);

async function compareRequests(
  harness: Harness,
  gateways: readonly LoadedSystem[],
  hasPeers: boolean,
): Promise<void> {
  const systems = [...gateways];
  const version = hasPeers ? detectEtcdVersion() : null;
  if (hasPeers)
    harness.printInfo(
      version === null ? 'etcd is not installed, so it is left out' : `etcd ${version}`,
    );
  if (version !== null) {
    const etcd = harness.use(
      await startEtcd(harness.options.nodes, join(harness.directory, 'etcd')),
    );
    systems.push(Object.assign(etcd, { targetModule }));
  }
  // Random puts may miss a key that a get must find. Each request in flight needs a connection.
  const preload = { workload: { op: 'put', connections: 64 }, concurrency: 64 } as const;
  for (const system of systems) await harness.runLoad(system, { ...preload, timing: null });
  for (const load of ['put:64', 'get:64']) {
    const contenders = await Promise.all(
      systems.map((system) => openFleetLoad(harness, system, load)),
    );
    await compareInSlices(harness, load, contenders);
    for (const contender of contenders) contender.close();
  }
}

async function startGateway(
  harness: Harness,
  cluster: RaftmqCluster,
  main: string,
): Promise<WatchedGateway & { readonly loaded: LoadedSystem }> {
  const tokens = join(harness.directory, `tokens-${cluster.pid(1)}.json`);
  const { secret, record } = createToken('bench', ['write:bench/', 'read:greeting']);
  writeFileSync(tokens, formatTokenFile([record]));
  const flags = [
    '--listen',
    '127.0.0.1:0',
    '--tokens',
    tokens,
    '--endpoints',
    await cluster.leaderEndpoint(),
  ];
  const child = spawn(process.execPath, [main, 'gateway', ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  harness.use({ close: () => void child.kill('SIGKILL') });
  const exited = once(child, 'exit').then(() =>
    Promise.reject(new BenchError('the gateway has exited')),
  );
  const crashed = Promise.race([cluster.crashed, exited]);
  const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), crashed]);
  const { url } = JSON.parse(line);
  const loaded: LoadedSystem = {
    system: cluster.system,
    targetModule,
    crashed,
    addresses: [...cluster.addresses, { id: GATEWAY_ID }],
    pid: (id) => (id === GATEWAY_ID ? child.pid : cluster.pid(id)),
    leaderEndpoint: async () => `${url}#${secret}`,
  };
  return { system: cluster.system, url, secret, pid: child.pid, crashed, loaded };
}
