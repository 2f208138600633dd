import { randomBytes } from 'node:crypto';
import { capability } from 'zeromq';
import type { KeyPair } from '../auth/curve.ts';
import { NODE_PRINCIPAL_NAME } from '../auth/dashboard-token.ts';
import type { Keyring } from '../auth/keyring.ts';
import type { Role } from '../protocol/client/operations.ts';
import { ConfigError } from '../util/errors.ts';
import { type LogFields, type Logger, rateLimited } from '../util/logger.ts';
import type { AuthFailureReason, AuthMetrics } from './auth-metrics.ts';
import type { DialStrategy } from './dial.ts';
import type { Port } from './ports.ts';

/** Who is at the other end of a connection: the key says so, and nothing that the client claims. */
export type Principal = {
  /** Null if the connection has no name, so that nobody knows whose it is. */
  readonly name: string | null;
  /** Null for one whose key has been taken away, and for one that has no name: neither may anything. */
  readonly role: Role | null;
};

/** How to make a connection: with which pair, which the other side has too; or null, without keys. */
export type Credentials = KeyPair | null;

export type AuthOptions = {
  readonly keyring: Keyring;
  /** Connections without keys while a cluster moves to them: taken and made, made only, or neither. */
  readonly plain: 'listen' | 'dial' | 'never';
  readonly counts: AuthMetrics;
};

/** Who is behind a name: changed in place when its key comes, goes, or gets another role. */
type KeyEntry = { principal: Principal; readonly tag: Buffer };

const TAG_BYTES = 16;
const NODE: Principal = { name: NODE_PRINCIPAL_NAME, role: 'admin' };
const ANONYMOUS: Principal = { name: null, role: null };

/**
 * Who may come in, and who it is that did. Each key has a secret tag, made by chance; a connection is named
 * after the tag of its key and a number. ZeroMQ gives us that name with each message, so one look into a map
 * tells who sent it, and nothing is kept for each connection.
 */
export class Authenticator {
  readonly plain: AuthOptions['plain'];
  readonly #counts: AuthMetrics;
  readonly #logger: Logger;
  /** What this node listens with, from its start to its end; null while it takes connections without keys. */
  readonly serverKeyPair: KeyPair | null;
  /** How to dial other nodes, the best way first. */
  dialCredentials: readonly Credentials[] = [];
  readonly #byKey = new Map<string, KeyEntry>();
  readonly #byTag = new Map<string, KeyEntry>();
  #connections = 0;

  /** @throws {ConfigError} if this build of ZeroMQ has no CURVE. */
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
    this.#counts = counts;
    const by = ['port', 'address', 'reason', 'endpoint'];
    this.#logger = rateLimited(logger, { by });
    this.serverKeyPair = plain === 'listen' ? null : keyring.cluster;
    this.setKeyring(keyring);
  }

  /**
   * Other keys count from now on.
   *
   * @returns true if one was taken away: whoever has it may still be connected.
   */
  setKeyring({ cluster, rotationPairs, clients }: Keyring): boolean {
    const pairs = [cluster, ...rotationPairs];
    this.dialCredentials = this.plain === 'never' ? pairs : [...pairs, null];
    const principals = new Map<string, Principal>(clients);
    for (const { publicKey } of pairs) principals.set(publicKey, NODE);
    let hasRevoked = false;
    for (const [key, entry] of this.#byKey) {
      if (principals.has(key) || entry.principal.role === null) continue;
      hasRevoked = true;
      // remembered, so that whoever is connected with it hears why nothing is open any more
      entry.principal = { name: entry.principal.name, role: null };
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
    // the names that ZeroMQ itself gives begin with 0
    tag[0] = (tag[0] as number) | 1;
    const entry = { principal, tag };
    this.#byKey.set(key, entry);
    this.#byTag.set(tag.toString('latin1'), entry);
  }

  /** The name of a new connection with that key; or, if it may not come in there, who it is. */
  authenticate(port: Port, key: string): Buffer | Principal {
    const entry = this.#byKey.get(key);
    if (!entry || entry.principal.role === null) return ANONYMOUS;
    if (port === 'peer' && entry.principal !== NODE) return entry.principal;
    const routingId = Buffer.allocUnsafe(TAG_BYTES + 4);
    routingId.set(entry.tag);
    this.#connections = (this.#connections + 1) >>> 0;
    routingId.writeUInt32BE(this.#connections, TAG_BYTES);
    return routingId;
  }

  /** Who is behind the connection of that name. */
  findPrincipal(routingId: Buffer): Principal {
    return this.#byTag.get(routingId.toString('latin1', 0, TAG_BYTES))?.principal ?? ANONYMOUS;
  }

  isNode(routingId: Buffer): boolean {
    return this.findPrincipal(routingId) === NODE;
  }

  /** A connection was refused that wanted to be made. */
  reportRejection(port: Port, reason: AuthFailureReason, fields: LogFields = {}): void {
    this.#counts.countRejectedHandshake(port, reason);
    const level = reason === 'broken-off' ? 'debug' : 'warn';
    this.#logger[level]('access.refused', { port, reason, ...fields });
  }

  /** Another node takes none of our keys. */
  reportDialFailure(endpoint: string): void {
    this.#logger.warn('access.failed', { endpoint });
  }
}

/** When to dial again after all our keys were refused, in ms: at once at first, for a node that restarts may take others. */
const BACKOFF_MS = { min: 25, max: 1000 };
/** Refused so often in a row it is no chance any more. */
const WARN_AFTER_ROUNDS = 4;

/** With which of our keys another node is dialled: after each that it refuses with the next. */
export class PeerDialStrategy implements DialStrategy {
  credentials: Credentials;
  readonly #authenticator: Authenticator;
  readonly #endpoint: string;
  /** Handshakes that failed since the last that did not. */
  #failures = 0;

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
  }

  onRejected(): number {
    const { dialCredentials } = this.#authenticator;
    this.credentials =
      dialCredentials[(this.#credentialsIndex + 1) % dialCredentials.length] ?? null;
    this.#failures += 1;
    if (this.#failures % dialCredentials.length > 0) return 0;
    const rounds = this.#failures / dialCredentials.length;
    if (rounds >= WARN_AFTER_ROUNDS) this.#authenticator.reportDialFailure(this.#endpoint);
    return Math.min(BACKOFF_MS.max, BACKOFF_MS.min << Math.min(rounds, 6));
  }

  get #credentialsIndex(): number {
    return this.#authenticator.dialCredentials.findIndex(
      (candidate) => candidate?.publicKey === this.credentials?.publicKey,
    );
  }
}
