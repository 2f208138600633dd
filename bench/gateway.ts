/** `npm run bench:gateway`: puts and linearizable gets through `raftmq gateway`, beside etcd's HTTP gateway. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { createToken, formatTokenFile } from '../lib/gateway/access/token-file.ts';
import { detectEtcdVersion, startEtcd } from './etcd-cluster.ts';
import { type LoadedSystem, openFleetLoad } from './fleet-load.ts';
import { compareInSlices, SLICE_DEFAULTS, SLICE_OPTIONS } from './slices.ts';
import { runStandalone } from './standalone.ts';

const MAIN = fileURLToPath(new URL('../lib/cli/main.js', import.meta.url));
const targetModule = new URL('./http-target.js', import.meta.url).href;
/** The gateway is listed like a node, so that its CPU time counts. */
const GATEWAY_ID = 0;
const { other: _, ...options } = SLICE_OPTIONS;

await runStandalone(
  {
    measures: 'puts and gets over 64 HTTP connections',
    options,
    defaults: { ...SLICE_DEFAULTS, nodes: 3, keys: [1000] },
  },
  async (harness) => {
    const systems = [await startGateway(harness)];
    const version = detectEtcdVersion();
    harness.printInfo(
      version === null ? 'etcd is not installed, so it is left out' : `etcd ${version}`,
    );
    if (version !== null) {
      const etcd = harness.use(
        await startEtcd(harness.options.nodes, join(harness.directory, 'etcd')),
      );
      systems.push(Object.assign(etcd, { targetModule }));
    }
    // The puts write the keys that the gets must find.
    for (const load of ['put:64', 'get:64']) {
      const contenders = await Promise.all(
        systems.map((system) => openFleetLoad(harness, system, load)),
      );
      await compareInSlices(harness, load, contenders);
      for (const contender of contenders) contender.close();
    }
    return true;
  },
);

async function startGateway(harness: Harness): Promise<LoadedSystem> {
  const cluster = await harness.startCluster('raftmq');
  const tokens = join(harness.directory, 'tokens.json');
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
  const child = spawn(process.execPath, [MAIN, 'gateway', ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  harness.use({ close: () => void child.kill('SIGKILL') });
  const exited = once(child, 'exit').then(() =>
    Promise.reject(new BenchError('the gateway has exited')),
  );
  const crashed = Promise.race([cluster.crashed, exited]);
  const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), crashed]);
  return {
    system: cluster.system,
    targetModule,
    crashed,
    addresses: [...cluster.addresses, { id: GATEWAY_ID }],
    pid: (id) => (id === GATEWAY_ID ? child.pid : cluster.pid(id)),
    leaderEndpoint: async () => `${JSON.parse(line).url}#${secret}`,
  };
}
