import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { createToken, formatTokenFile } from '../lib/gateway/access/token-file.ts';
import { findCommand } from './other-build.ts';

export type GatewayProcess = {
  readonly system: string;
  readonly url: string;
  /** A token with the grants that the gateway was started with. */
  readonly secret: string;
  readonly pid: number | undefined;
  readonly crashed: Promise<never>;
};

/** Starts the `raftmq gateway` of a checkout on a free loopback port. */
export async function startGateway(
  harness: Harness,
  cluster: RaftmqCluster,
  checkout: string,
  grants: readonly string[],
): Promise<GatewayProcess> {
  const tokens = join(harness.directory, `tokens-${cluster.pid(1)}.json`);
  const { secret, record } = createToken('bench', grants);
  writeFileSync(tokens, formatTokenFile([record]));
  const endpoint = await cluster.leaderEndpoint();
  const flags = ['--listen', '127.0.0.1:0', '--tokens', tokens, '--endpoints', endpoint];
  const child = spawn(process.execPath, [findCommand(checkout), 'gateway', ...flags], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  harness.use({ close: () => void child.kill('SIGKILL') });
  const exited = once(child, 'exit').then(() =>
    Promise.reject(new BenchError('the gateway has exited')),
  );
  const crashed = Promise.race([cluster.crashed, exited]);
  const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), crashed]);
  return { system: cluster.system, url: JSON.parse(line).url, secret, pid: child.pid, crashed };
}
