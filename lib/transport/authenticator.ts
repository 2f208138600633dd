import { randomBytes } from 'node:crypto';
import { capability } from 'zeromq';
import type { KeyPair } from '../auth/curve.ts';
import type { Keyring } from '../auth/keyring.ts';
import type { Role } from '../protocol/client/operations.ts';
import { backoffMs } from '../util/backoff.ts';
import { ConfigError } from '../util/errors.ts';
import { type LogFields, type Logger, rateLimited } from '../util/logger.ts';
import type { AuthFailureReason, AuthMetrics } from './auth-metrics.ts';
import { type DialStrategy, HANDSHAKE_TIMEOUT_MS, type HandshakeError } from './dial.ts';
import { probeMechanism } from './greeting.ts';
import type { Port } from './ports.ts';

/**
 * The authenticated identity of a connection. It depends only on the key, never on client claims.
 */
export type Principal = {
  /** Null if the connection's routing ID belongs to no known key. */
  readonly name: string | null;
  /** Null if the key is revoked, suspended or unknown. Such a connection may not do anything. */
  readonly role: Role | null;
  /** The public key, unless `role` is null. */
  readonly key?: string;
  /** See `Keyring.suspended`. */
  readonly isSuspended?: true;
};

/** The cluster key pair with which to dial a peer, or null for a plaintext connection. */
export type Credentials = KeyPair | null;

export type AuthOptions = {
  readonly keyring: Keyring;
  /**
   * Says where the secret lists `none`. If it is first, the node accepts and dials plaintext
   * connections (`listen`). If it comes later, the node only dials them (`dial`).
   */
  readonly plain: 'listen' | 'dial' | 'never';
  readonly counts: AuthMetrics;
};

/**
 * The state of one key. `principal` is replaced when the key is revoked, restored or changes role.
 */
type KeyEntry = { principal: Principal; readonly tag: Buffer };

const TAG_BYTES = 16;
const ADDRESS_OFFSET = TAG_BYTES + 4;
/** The name of every node and client that has the cluster's secret. No key file can have a colon in its name. */
const NODE_NAME = 'secret:admin';
const ANONYMOUS: Principal = { name: null, role: null };

/**
 * Authenticates connections and identifies the sender of each message.
 *
 * Each key has a random secret tag. A connection's routing ID consists of that tag, a counter and
 * the IP address. ZeroMQ delivers the routing ID with every message, so one map lookup finds the
 * sender, and no state is kept per connection.
 */
export class Authenticator {
  readonly plain: AuthOptions['plain'];
  readonly #metrics: AuthMetrics;
  readonly #logger: Logger;
  /** The key pair that this node listens with until it exits, or null if it accepts plaintext. */
  readonly serverKeyPair: KeyPair | null;
  /** The credentials with which to dial other nodes, in order of preference. */
  readonly dialCredentials: readonly Credentials[];
  readonly #byKey = new Map<string, KeyEntry>();
  readonly #byTag = new Map<string, KeyEntry>();
  #connectionCounter = 0;

  /** @throws {ConfigError} if this build of ZeroMQ does not support CURVE. */
  constructor(
    { keyring, plain, counts }: AuthOptions,
    logger: Logger,
    hasCurve = capability.curve === true,
  ) {
    if (!hasCurve) {
      throw new ConfigError([
        'this build of ZeroMQ does not support CURVE, which authentication requires: ' +
          'install the published zeromq package (npm install zeromq), or build libzmq with libsodium',
      ]);
    }
    this.plain = plain;
    this.#metrics = counts;
    this.#logger = rateLimited(logger, { by: ['port', 'address', 'reason', 'endpoint'] });
    this.serverKeyPair = plain === 'listen' ? null : keyring.cluster;
    const pairs = [keyring.cluster, ...keyring.rotationPairs];
    this.dialCredentials = plain === 'never' ? pairs : [...pairs, null];
    this.setKeyring(keyring);
  }

  /**
   * Replaces the set of authorized keys.
   * @returns true if a key was revoked or suspended. Connections that use it may still be open.
   */
  setKeyring({
    cluster,
    rotationPairs,
    clients,
    implicit = new Map(),
    suspended,
  }: Keyring): boolean {
    const principals = new Map<string, Principal>();
    for (const [key, client] of [...clients, ...implicit]) principals.set(key, { ...client, key });
    for (const { publicKey: key } of [cluster, ...rotationPairs])
      principals.set(key, { name: NODE_NAME, role: 'admin', key });
    let hasRevoked = false;
    for (const [key, entry] of this.#byKey) {
      if (principals.has(key)) continue;
      const { name, role } = entry.principal;
      if (role !== null) hasRevoked = true;
      // Keep the name, so that requests on open connections get an error that explains the denial.
      entry.principal = { name, role: null, ...(suspended?.has(key) && { isSuspended: true }) };
    }
    for (const [key, principal] of principals) {
      const existing = this.#byKey.get(key);
      if (existing) existing.principal = principal;
      else this.#register(key, principal);
    }
    return hasRevoked;
  }

  #register(key: string, principal: Principal): void {
    const tag = randomBytes(TAG_BYTES);
    // Routing IDs that start with a zero byte are reserved for ZeroMQ.
    tag[0] = (tag[0] as number) | 1;
    const entry = { principal, tag };
    this.#byKey.set(key, entry);
    this.#byTag.set(tag.toString('latin1'), entry);
  }

  /**
   * Returns the routing ID for a new connection. If `key` may not use `port`, it returns the
   * rejected principal instead, for logging.
   */
  authenticate(port: Port, key: string, address: string): Buffer | Principal {
    const entry = this.#byKey.get(key);
    if (!entry) return ANONYMOUS;
    if (entry.principal.role === null) return entry.principal;
    if (port === 'peer' && entry.principal.name !== NODE_NAME) return entry.principal;
    // A socket that listens on both families reports an IPv4 address in its IPv6 form.
    const host = Buffer.from(address.replace(/^::ffff:(?=\d+\.)/, ''), 'latin1');
    const routingId = Buffer.concat([entry.tag, Buffer.alloc(4), host]);
    this.#connectionCounter = (this.#connectionCounter + 1) >>> 0;
    routingId.writeUInt32BE(this.#connectionCounter, TAG_BYTES);
    return routingId;
  }

  /** The principal of the node's own application, or null if the node accepts plaintext. */
  get ownPrincipal(): Principal | null {
    const key = this.serverKeyPair?.publicKey;
    return key === undefined ? null : { name: NODE_NAME, role: 'admin', key };
  }

  findPrincipal(routingId: Buffer): Principal {
    return this.#byTag.get(routingId.toString('latin1', 0, TAG_BYTES))?.principal ?? ANONYMOUS;
  }

  findAddress(routingId: Buffer): string {
    return routingId.toString('latin1', ADDRESS_OFFSET);
  }

  /** Counts and logs a rejected incoming connection. */
  reportRejection(port: Port, reason: AuthFailureReason, fields: LogFields = {}): void {
    this.#metrics.countRejectedHandshake(port, reason);
    // During a rotation, peers and clients try the entries of their lists in turn.
    const isTrial = reason === 'other-cluster' && this.dialCredentials.filter(Boolean).length > 1;
    const level = reason === 'broken-off' || isTrial ? 'debug' : 'warn';
    this.#logger[level]('access.refused', { port, reason, ...fields });
  }

  /** Logs that another node rejects all of this node's credentials. */
  reportDialFailure(endpoint: string, why: 'open' | 'other'): void {
    this.#logger.warn('access.failed', { endpoint, why });
  }
}

/**
 * The backoff after a peer has rejected all credentials. It starts low, because a restarting peer
 * may soon accept one of them.
 */
const BACKOFF_MS = { min: 50, max: 1000 };
/** After this many rejected rounds through all credentials, the failure is unlikely to be transient. */
const WARN_AFTER_ROUNDS = 3;

/**
 * Returns why the peer rejected the credentials, or null if the handshake failed for another reason. A
 * peer with another cluster key just closes the connection. So does a proxy whose node is down, but
 * that sends no greeting. The handshake with a frozen peer times out.
 */
async function findRejection(
  endpoint: string,
  { status }: HandshakeError,
  elapsedMs: number,
): Promise<'open' | 'other' | null> {
  if (status !== undefined) return 'other';
  // ZeroMQ has no code for a timeout, and a busy event loop shortens the measured time.
  if (elapsedMs >= HANDSHAKE_TIMEOUT_MS / 2) return null;
  const probe = await probeMechanism(endpoint);
  return probe && (probe.mechanism === 'NULL' ? 'open' : 'other');
}

/**
 * Chooses the credentials for dialing one peer, and moves to the next after each failed handshake.
 */
export class PeerDialStrategy implements DialStrategy {
  credentials: Credentials;
  readonly #authenticator: Authenticator;
  readonly #endpoint: string;
  /** The number of consecutive failed handshakes. */
  #failures = 0;
  /** The number of consecutive handshakes that the peer is known to have rejected. */
  #rejections = 0;

  constructor(authenticator: Authenticator, endpoint: string) {
    this.#authenticator = authenticator;
    this.#endpoint = endpoint;
    this.credentials = authenticator.dialCredentials[0] ?? null;
  }

  onAccepted(): void {
    this.#failures = 0;
    this.#rejections = 0;
  }

  onRejected(error: HandshakeError, elapsedMs: number): number {
    const { dialCredentials } = this.#authenticator;
    this.credentials =
      dialCredentials[(dialCredentials.indexOf(this.credentials) + 1) % dialCredentials.length] ??
      null;
    this.#failures += 1;
    // Failures in the first round are normal while keys are rotated.
    if (this.#failures > dialCredentials.length) void this.#diagnose(error, elapsedMs);
    if (this.#failures % dialCredentials.length > 0) return 0;
    return backoffMs(this.#failures / dialCredentials.length, BACKOFF_MS);
  }

  /** Warns once the peer has rejected all credentials repeatedly. It does not delay the next dial. */
  async #diagnose(error: HandshakeError, elapsedMs: number): Promise<void> {
    const why = await findRejection(this.#endpoint, error, elapsedMs);
    // A handshake may have succeeded during the probe.
    this.#rejections = why && this.#failures > 0 ? this.#rejections + 1 : 0;
    if (why && this.#rejections >= WARN_AFTER_ROUNDS * this.#authenticator.dialCredentials.length)
      this.#authenticator.reportDialFailure(this.#endpoint, why);
  }
}

/** A node without a secret probes a peer at most this often. */
const PROBE_INTERVAL_MS = 30_000;

/** Returns the handler of failed handshakes for a node without a secret. It warns if the peer has one. */
export function createClosedPeerCheck(endpoint: string, logger: Logger): () => Promise<void> {
  let probedAtMs = Number.NEGATIVE_INFINITY;
  return async () => {
    if (performance.now() - probedAtMs < PROBE_INTERVAL_MS) return;
    probedAtMs = performance.now();
    const probe = await probeMechanism(endpoint);
    if (probe?.mechanism === 'CURVE') logger.warn('access.failed', { endpoint, why: 'missing' });
  };
}
