import { randomBytes } from 'node:crypto';
import { capability } from 'zeromq';
import type { KeyPair } from '../auth/curve.ts';
import type { Keyring } from '../auth/keyring.ts';
import type { Role } from '../protocol/client/operations.ts';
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
   * Controls plaintext connections while a cluster migrates to authentication. With `listen`, the
   * node accepts and dials them; with `dial`, it only dials them; with `never`, it does neither.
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
/** No client can have this name, because it contains spaces. */
const NODE_NAME = 'a node of the cluster';
const ANONYMOUS: Principal = { name: null, role: null };

/** A revoked cluster key keeps its name, but has no role. */
function isNode({ name, role }: Principal): boolean {
  return name === NODE_NAME && role !== null;
}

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
  dialCredentials: readonly Credentials[] = [];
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
        'access.keys: this build of ZeroMQ does not support CURVE, which authentication requires: ' +
          'install the published zeromq package (npm install zeromq), or build libzmq with libsodium',
      ]);
    }
    this.plain = plain;
    this.#metrics = counts;
    this.#logger = rateLimited(logger, { by: ['port', 'address', 'reason', 'endpoint'] });
    this.serverKeyPair = plain === 'listen' ? null : keyring.cluster;
    this.setKeyring(keyring);
  }

  /**
   * Replaces the set of authorized keys.
   * @returns true if a key was revoked or suspended. Connections that use it may still be open.
   */
  setKeyring({ cluster, rotationPairs, clients, suspended }: Keyring): boolean {
    const pairs = [cluster, ...rotationPairs];
    this.dialCredentials = this.plain === 'never' ? pairs : [...pairs, null];
    const principals = new Map<string, Principal>();
    for (const [key, client] of clients) principals.set(key, { ...client, key });
    for (const { publicKey: key } of pairs)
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
    if (port === 'peer' && !isNode(entry.principal)) return entry.principal;
    // A socket that listens on both families reports an IPv4 address in its IPv6 form.
    const host = Buffer.from(address.replace(/^::ffff:(?=\d+\.)/, ''), 'latin1');
    const routingId = Buffer.concat([entry.tag, Buffer.alloc(4), host]);
    this.#connectionCounter = (this.#connectionCounter + 1) >>> 0;
    routingId.writeUInt32BE(this.#connectionCounter, TAG_BYTES);
    return routingId;
  }

  findPrincipal(routingId: Buffer): Principal {
    return this.#byTag.get(routingId.toString('latin1', 0, TAG_BYTES))?.principal ?? ANONYMOUS;
  }

  findAddress(routingId: Buffer): string {
    return routingId.toString('latin1', ADDRESS_OFFSET);
  }

  isNode(routingId: Buffer): boolean {
    return isNode(this.findPrincipal(routingId));
  }

  /** Counts and logs a rejected incoming connection. */
  reportRejection(port: Port, reason: AuthFailureReason, fields: LogFields = {}): void {
    this.#metrics.countRejectedHandshake(port, reason);
    const level = reason === 'broken-off' ? 'debug' : 'warn';
    this.#logger[level]('access.refused', { port, reason, ...fields });
  }

  /** Logs that another node rejects all of this node's credentials. */
  reportDialFailure(endpoint: string): void {
    this.#logger.warn('access.failed', { endpoint });
  }
}

/**
 * The backoff after a peer has rejected all credentials. It starts low, because a restarting peer
 * may soon accept one of them.
 */
const BACKOFF_MS = { min: 25, max: 1000 };
/** After this many rejected rounds through all credentials, the failure is unlikely to be transient. */
const WARN_AFTER_ROUNDS = 3;

/**
 * Returns whether a handshake failed because the peer rejected the credentials. A peer with another
 * cluster key just closes the connection. So does a proxy whose node is down, but that sends no
 * greeting. The handshake with a frozen peer times out.
 */
async function isRejection(
  endpoint: string,
  { status, code }: HandshakeError,
  elapsedMs: number,
): Promise<boolean> {
  if (status !== undefined || code === 'ERR_ZMTP_MECHANISM_MISMATCH') return true;
  // ZeroMQ has no code for a timeout, and a busy event loop shortens the measured time.
  if (elapsedMs >= HANDSHAKE_TIMEOUT_MS / 2) return false;
  return (await probeMechanism(endpoint)) !== null;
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

  refreshCredentials(): boolean {
    const isRevoked = this.#credentialsIndex < 0;
    if (isRevoked) this.credentials = this.#authenticator.dialCredentials[0] ?? null;
    return isRevoked;
  }

  onAccepted(): void {
    this.#failures = 0;
    this.#rejections = 0;
  }

  onRejected(error: HandshakeError, elapsedMs: number): number {
    const { dialCredentials } = this.#authenticator;
    this.credentials =
      dialCredentials[(this.#credentialsIndex + 1) % dialCredentials.length] ?? null;
    this.#failures += 1;
    // Failures in the first round are normal while keys are rotated.
    if (this.#failures > dialCredentials.length) void this.#diagnose(error, elapsedMs);
    if (this.#failures % dialCredentials.length > 0) return 0;
    const rounds = this.#failures / dialCredentials.length;
    return Math.min(BACKOFF_MS.max, BACKOFF_MS.min << Math.min(rounds, 6));
  }

  /** Warns once the peer has rejected all credentials repeatedly. It does not delay the next dial. */
  async #diagnose(error: HandshakeError, elapsedMs: number): Promise<void> {
    const isRejected = await isRejection(this.#endpoint, error, elapsedMs);
    // A handshake may have succeeded during the probe.
    this.#rejections = isRejected && this.#failures > 0 ? this.#rejections + 1 : 0;
    if (this.#rejections >= WARN_AFTER_ROUNDS * this.#authenticator.dialCredentials.length)
      this.#authenticator.reportDialFailure(this.#endpoint);
  }

  get #credentialsIndex(): number {
    return this.#authenticator.dialCredentials.findIndex(
      (candidate) => candidate?.publicKey === this.credentials?.publicKey,
    );
  }
}
