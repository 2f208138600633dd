import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { Context, Router } from 'zeromq';
import { AuthMetrics } from '../../../lib/transport/auth-metrics.ts';
import { Authenticator, PeerDialStrategy } from '../../../lib/transport/authenticator.ts';
import { HANDSHAKE_TIMEOUT_MS, type HandshakeError } from '../../../lib/transport/dial.ts';
import { probeMechanism } from '../../../lib/transport/greeting.ts';
import type { NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import { eventually } from '../../support/wait.ts';
import {
  createRecordingLogger,
  EVE,
  KEYRING,
  type LoggedEvents,
  openWithKeys,
} from './auth-fixture.ts';
import { addresses, LIMITS } from './network-fixture.ts';

const CLOSED = { code: 'EPIPE' };

/** Reports ten failed handshakes, and returns the events that were logged. */
async function failRepeatedly(endpoint: string, error: HandshakeError, elapsedMs: number) {
  const logged: LoggedEvents = [];
  const options = { keyring: KEYRING, plain: 'never', counts: new AuthMetrics() } as const;
  const authenticator = new Authenticator(options, createRecordingLogger(logged));
  const strategy = new PeerDialStrategy(authenticator, endpoint);
  for (let i = 0; i < 10; i++) {
    strategy.onRejected(error, elapsedMs);
    // This probe starts after that of the strategy, so at most the last of those is still pending.
    await probeMechanism(endpoint);
  }
  return logged.map(([event]) => event);
}

async function listenWithZeroMq(t: ExecutionContext): Promise<string> {
  const socket = new Router({ context: new Context(), linger: 0 });
  t.teardown(() => socket.close());
  await socket.bind('tcp://127.0.0.1:*');
  return socket.lastEndpoint as string;
}

test('a node does not report handshakes that time out as rejected keys', async (t) => {
  t.deepEqual(await failRepeatedly(await listenWithZeroMq(t), CLOSED, HANDSHAKE_TIMEOUT_MS), []);
});

test('a node does not blame its keys if a proxy closes each connection', async (t) => {
  const proxy = createServer((socket: Socket) => socket.destroy()).listen(0, '127.0.0.1');
  t.teardown(() => proxy.close());
  await once(proxy, 'listening');
  const endpoint = `tcp://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  t.deepEqual(await failRepeatedly(endpoint, CLOSED, 1), []);
});

test('a node reports a peer that denies its key, however long that takes', async (t) => {
  const events = await failRepeatedly(await listenWithZeroMq(t), { status: 400 }, 2000);
  t.deepEqual(events, ['access.failed']);
});

for (const [subject, options, why] of [
  ['another cluster key', { keyring: { ...KEYRING, cluster: EVE } }, 'other'],
  ['a plaintext port', { plain: 'listen' }, 'open'],
] as const) {
  test(`a node reports a peer that has ${subject}`, async (t) => {
    const nodes = await addresses(2);
    const logged: LoggedEvents = [];
    await openWithKeys(t, nodes, { id: 2, ...options });
    await openWithKeys(t, nodes, { logged });
    t.is(await findReason(logged), why);
  });
}

test('a node without a secret reports a peer that requires one', async (t) => {
  const [self, peer] = (await addresses(2)) as [NodeEndpoints, NodeEndpoints];
  const logged: LoggedEvents = [];
  await openWithKeys(t, [peer], { id: 2 });
  const network = await openNetwork({
    self,
    limits: LIMITS,
    logger: createRecordingLogger(logged),
  });
  t.teardown(() => network.close());
  network.setPeers([peer]);
  t.is(await findReason(logged), 'missing');
});

async function findReason(logged: LoggedEvents) {
  const [, fields] = await eventually(
    () => logged.find(([event]) => event === 'access.failed') ?? false,
  );
  return fields['why'];
}
