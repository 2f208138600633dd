import type { ExecutionContext } from 'ava';
import { Context, Dealer, type Socket, type SocketOptions } from 'zeromq';
import { generateKeyPair, type KeyPair } from '../../../lib/auth/curve.ts';
import type { Keyring } from '../../../lib/auth/keyring.ts';
import { AuthMetrics } from '../../../lib/transport/auth-metrics.ts';
import type { AuthOptions } from '../../../lib/transport/authenticator.ts';
import type { KeyringTarget, Network, NodeEndpoints } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import type { LogFields, Logger } from '../../../lib/util/logger.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { LIMITS } from './network-fixture.ts';

export const CLUSTER = generateKeyPair();
export const [ALICE, BOB, EVE] = [generateKeyPair(), generateKeyPair(), generateKeyPair()];

/** Alice may write, Bob may read, and Eve is not authorized. */
export const KEYRING: Keyring = {
  cluster: CLUSTER,
  rotationPairs: [],
  clients: new Map([
    [ALICE.publicKey, { name: 'alice', role: 'write' }],
    [BOB.publicKey, { name: 'bob', role: 'read' }],
  ]),
};

export type LoggedEvents = (readonly [event: string, fields: LogFields])[];

export function createRecordingLogger(logged: LoggedEvents): Logger {
  return { ...SILENT, warn: (event, fields = {}) => void logged.push([event, fields]) };
}

/** Opens the network of one node with authentication, and closes it after the test. */
export async function openWithKeys(
  t: ExecutionContext,
  nodes: readonly NodeEndpoints[],
  options: { id?: number; logged?: LoggedEvents; counts?: AuthMetrics } & Partial<AuthOptions> = {},
): Promise<Network & KeyringTarget> {
  const { id = 1, logged = [], keyring = KEYRING, plain = 'never' } = options;
  const network = await openNetwork({
    self: nodes.find((node) => node.id === id) as NodeEndpoints,
    limits: LIMITS,
    logger: createRecordingLogger(logged),
    access: { keyring, plain, counts: options.counts ?? new AuthMetrics() },
  });
  t.teardown(() => network.close());
  network.setPeers(nodes.filter((node) => node.id !== id));
  return network;
}

/** Connects an ordinary ZeroMQ socket, using CURVE if `keys` is given. */
export function connect<S extends Socket & { connect(endpoint: string): void }>(
  t: ExecutionContext,
  Type: new (options: SocketOptions<S>) => S,
  endpoint: string,
  keys: KeyPair | null,
  options: Partial<S> = {},
  serverKey = CLUSTER.publicKey,
): S {
  const socket = new Type({ context: new Context() } as unknown as SocketOptions<S>);
  Object.assign(socket, { linger: 0, reconnectInterval: 20 }, options);
  if (keys) {
    const { publicKey: curvePublicKey, secretKey: curveSecretKey } = keys;
    Object.assign(socket, { curveServerKey: serverKey, curvePublicKey, curveSecretKey });
  }
  t.teardown(() => socket.close());
  socket.connect(endpoint);
  return socket;
}

/** Connects a DEALER and immediately sends `text`. */
export function connectAndSend(
  t: ExecutionContext,
  endpoint: string,
  keys: KeyPair | null,
  text: string,
  options: Partial<Dealer> = {},
  serverKey = CLUSTER.publicKey,
): Dealer {
  const dealer = connect(t, Dealer, endpoint, keys, options, serverKey);
  void dealer.send(text);
  return dealer;
}
