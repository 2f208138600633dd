import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import type { MemberOptions } from '../../../lib/server/startup/join.ts';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { createConfig, SILENT } from '../../../streams/index.ts';
import { runMember } from '../../../streams/startup/run-member.ts';
import { openStateMachine } from '../../support/counting-machine.ts';
import { testWithSecondLoopback } from '../../support/second-loopback.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { addresses } from '../transport/network-fixture.ts';

/** Prepares a cluster that node 1 bootstraps, and the endpoints of a second node. */
async function prepare(t: ExecutionContext, settings: Record<string, unknown> = {}) {
  const [first, second] = (await addresses(2)) as [NodeEndpoints, NodeEndpoints];
  const config = createConfig({ data: temporaryDirectory(t), nodes: [first], ...settings });
  const { id, ...listens } = second;
  const run = async (options: Partial<MemberOptions>) => {
    const node = await runMember({ config, id: 1, logger: SILENT, openStateMachine, ...options });
    t.teardown(() => node.stop().catch(() => {}));
    return node;
  };
  return { config, first, run, joining: { id, listens, join: [first.client] } };
}

function countSignalHandlers(): readonly number[] {
  return ['SIGHUP', 'SIGUSR1', 'SIGTERM'].map((signal) => process.listenerCount(signal));
}

test('runMember joins with a custom state machine and installs no signal handlers', async (t) => {
  const handlers = countSignalHandlers();
  const { first, run, joining } = await prepare(t);
  await run({});
  const client = connect({ endpoints: [first.client], timeoutMs: 30_000 });
  t.teardown(() => client.close());
  await client.request('add');
  const node = await run(joining);
  await eventually(() => node.status()?.configuration.voters.length === 2, 'node 2 is no voter');
  const local = connect({ endpoints: [joining.listens.client], follow: false, timeoutMs: 30_000 });
  t.teardown(() => local.close());
  t.like(await local.request('sum'), { sum: 1 });
  t.deepEqual(countSignalHandlers(), handlers);
});

test('runMember rejects with the abort reason while it waits for the cluster', async (t) => {
  const { run, joining } = await prepare(t);
  const signal = AbortSignal.timeout(50);
  await t.throwsAsync(run({ ...joining, signal }), { any: true, name: 'TimeoutError' });
});

test('runMember releases the node when the signal aborts during recovery', async (t) => {
  const { run } = await prepare(t);
  const controller = new AbortController();
  const logger = { ...SILENT, info: () => controller.abort(new Error('cancelled')) };
  await t.throwsAsync(run({ logger, signal: controller.signal }), { message: 'cancelled' });
  await t.notThrowsAsync(run({}), 'the data directory and the ports are free');
});

testWithSecondLoopback(
  'runMember stops the node when the cluster rejects it permanently',
  async (t) => {
    const { config, first, run, joining } = await prepare(t);
    await run({});
    // Node 2 advertises a port of node 1, which it can bind on another loopback address.
    const listens = { ...joining.listens, events: first.events };
    const options = { ...joining, listens, config: { ...config, listen: { host: '127.0.0.2' } } };
    const { closed } = await run(options);
    await t.throwsAsync(closed, { message: /cannot join the cluster: .*already uses an address/ });
    await t.notThrowsAsync(run(options), 'the data directory and the ports are free');
  },
);

test('autoJoin bootstraps a listed node, joins another, and requires bootstrap: all', async (t) => {
  const { config, run, joining } = await prepare(t, { bootstrap: 'all' });
  await t.throwsAsync(run({ autoJoin: true, config: { ...config, bootstrap: 'majority' } }), {
    message: /set bootstrap to all/,
  });
  await run({ autoJoin: true });
  const node = await run({ ...joining, join: null, autoJoin: true });
  await eventually(() => node.status()?.configuration.voters.length === 2, 'node 2 is no voter');
});
