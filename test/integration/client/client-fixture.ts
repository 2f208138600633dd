import type { ExecutionContext } from 'ava';
import { Client, type ClientOptions, RaftmqError } from '../../../lib/client/client.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { loopClock } from '../../support/loop-clock.ts';
import { eventually } from '../../support/wait.ts';
import { type FakeNode, fakeCluster } from './fake-node.ts';

/** The default clock of the clients, whose nodes share their thread. */
export const CLOCK = loopClock();

export type ClientFixture = { nodes: FakeNode[]; client: Client };

/**
 * Starts fake nodes and a client seeded with the first `known` of them. Sessions are off by
 * default.
 */
export async function start(
  t: ExecutionContext,
  count: number,
  options: Partial<ClientOptions> & { known?: number } = {},
  clock = CLOCK,
): Promise<ClientFixture> {
  const nodes = await fakeCluster(count);
  const { known = count, ...clientOptions } = options;
  const endpoints = nodes.slice(0, known).map(({ endpoint }) => endpoint);
  const client = new Client(
    { endpoints, session: false, ...clientOptions },
    { ...SYSTEM_PLATFORM, clock },
  );
  t.teardown(async () => {
    await client.close();
    for (const node of nodes) node.close();
  });
  return { nodes, client };
}

/** Sends reads until the client has discovered `leader`, and then clears the recorded requests. */
export async function waitForLeaderDiscovery(
  { nodes, client }: ClientFixture,
  leader = nodes[0],
): Promise<void> {
  await eventually(async () => {
    if (leader?.requests.length === 0) await client.get('settled');
    return leader?.requests.length !== 0;
  });
  for (const node of nodes) node.requests.length = 0;
}

export function expectError(
  t: ExecutionContext,
  request: Promise<unknown>,
): Promise<RaftmqError | undefined> {
  return t.throwsAsync(request, { instanceOf: RaftmqError });
}
