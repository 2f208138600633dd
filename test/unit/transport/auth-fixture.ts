import type { ExecutionContext } from 'ava';
import { Context, Dealer, type Socket, type SocketOptions } from 'zeromq';
import { type KeyPair, newKeyPair } from '../../../lib/auth/curve.ts';
import type { Keyring } from '../../../lib/auth/keyring.ts';
import { AccessCounts } from '../../../lib/transport/auth-metrics.ts';
import type { AccessOptions } from '../../../lib/transport/authenticator.ts';
import type { Addresses, Keyed, Network } from '../../../lib/transport/network.ts';
import { openNetwork } from '../../../lib/transport/open-network.ts';
import type { LogFields, Logger } from '../../../lib/util/logger.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { LIMITS } from './network-fixture.ts';

export const CLUSTER = newKeyPair();
export const [ALICE, BOB, EVE] = [newKeyPair(), newKeyPair(), newKeyPair()];

/** Alice may write, Bob read, and nobody knows Eve. */
export const RING: Keyring = {
  cluster: CLUSTER,
  others: [],
  clients: new Map([
    [ALICE.publicKey, { name: 'alice', role: 'write' }],
    [BOB.publicKey, { name: 'bob', role: 'read' }],
  ]),
};

/** What was logged: the event, and its fields. */
export type Told = (readonly [event: string, fields: LogFields])[];

export function listener(told: Told): Logger {
  return { ...SILENT, warn: (event, fields = {}) => void told.push([event, fields]) };
}

/** Opens a node; it is closed after the test. */
export async function openKeyed(
  t: ExecutionContext,
  all: readonly Addresses[],
  options: { id?: number; told?: Told; counts?: AccessCounts } & Partial<AccessOptions> = {},
): Promise<Network & Keyed> {
  const { id = 1, told = [], keyring = RING, plain = 'never' } = options;
  const network = await openNetwork({
    self: all.find((node) => node.id === id) as Addresses,
    limits: LIMITS,
    logger: listener(told),
    access: { keyring, plain, counts: options.counts ?? new AccessCounts() },
  });
  t.teardown(() => network.close());
  network.setPeers(all.filter((node) => node.id !== id));
  return network;
}

/** A socket that any program could have, connected; with a pair of keys, or without. */
export function connect<S extends Socket & { connect(endpoint: string): void }>(
  t: ExecutionContext,
  Type: new (options: SocketOptions<S>) => S,
  endpoint: string,
  keys: KeyPair | null,
  more: Partial<S> = {},
  serverKey = CLUSTER.publicKey,
): S {
  const socket = new Type({ context: new Context() } as unknown as SocketOptions<S>);
  Object.assign(socket, { linger: 0, reconnectInterval: 20 }, more);
  if (keys) {
    const { publicKey: curvePublicKey, secretKey: curveSecretKey } = keys;
    Object.assign(socket, { curveServerKey: serverKey, curvePublicKey, curveSecretKey });
  }
  t.teardown(() => socket.close());
  socket.connect(endpoint);
  return socket;
}

/** The same for a client that says `text` at once. */
export function say(
  t: ExecutionContext,
  endpoint: string,
  keys: KeyPair | null,
  text: string,
  more: Partial<Dealer> = {},
  serverKey = CLUSTER.publicKey,
): Dealer {
  const dealer = connect(t, Dealer, endpoint, keys, more, serverKey);
  void dealer.send(text);
  return dealer;
}
