import { randomBytes } from 'node:crypto';
import { capability } from 'zeromq';
import type { KeyPair } from '../auth/curve.ts';
import { NODE_NAME } from '../auth/dashboard-token.ts';
import type { Keyring } from '../auth/keyring.ts';
import type { Role } from '../protocol/client/operations.ts';
import { ConfigError } from '../util/errors.ts';
import { type LogFields, type Logger, rateLimited } from '../util/logger.ts';
import type { AccessCounts, Reason } from './auth-metrics.ts';
import type { Approach } from './dial.ts';
import type { Port } from './ports.ts';

/** Who is at the other end of a connection: the key says so, and nothing that the client claims. */
export type Visitor = {
  /** Null if the connection has no name, so that nobody knows whose it is. */
  readonly name: string | null;
  /** Null for one whose key has been taken away, and for one that has no name: neither may anything. */
  readonly role: Role | null;
};

/** How to make a connection: with which pair, which the other side has too; or null, without keys. */
export type Way = KeyPair | null;

export type AccessOptions = {
  readonly keyring: Keyring;
  /** Connections without keys while a cluster moves to them: taken and made, made only, or neither. */
  readonly plain: 'listen' | 'dial' | 'never';
  readonly counts: AccessCounts;
};

/** Who is behind a name: changed in place when its key comes, goes, or gets another role. */
type Entry = { visitor: Visitor; readonly tag: Buffer };

const TAG_BYTES = 16;
const NODE: Visitor = { name: NODE_NAME, role: 'admin' };
const NOBODY: Visitor = { name: null, role: null };

/**
 * Who may come in, and who it is that did. Each key has a secret tag, made by chance; a connection is named
 * after the tag of its key and a number. ZeroMQ gives us that name with each message, so one look into a map
 * tells who sent it, and nothing is kept for each connection.
 */
export class Access {
  readonly plain: AccessOptions['plain'];
  readonly #counts: AccessCounts;
  readonly #logger: Logger;
  /** What this node listens with, from its start to its end; null while it takes connections without keys. */
  readonly lock: KeyPair | null;
  /** How to dial other nodes, the best way first. */
  ways: readonly Way[] = [];
  readonly #byKey = new Map<string, Entry>();
  readonly #byTag = new Map<string, Entry>();
  #connections = 0;

  /** @throws {ConfigError} if this build of ZeroMQ has no CURVE. */
  constructor(
    { keyring, plain, counts }: AccessOptions,
    logger: Logger,
    hasCurve = capability.curve === true,
  ) {
    if (!hasCurve) {
      throw new ConfigError([
        'access.keys: the ZeroMQ of this machine was built without CURVE, which keys need: install the package zeromq as it is published (npm install zeromq), or build libzmq with libsodium',
      ]);
    }
    this.plain = plain;
    this.#counts = counts;
    const by = ['port', 'address', 'reason', 'endpoint'];
    this.#logger = rateLimited(logger, { by });
    this.lock = plain === 'listen' ? null : keyring.cluster;
    this.set(keyring);
  }

  /**
   * Other keys count from now on.
   *
   * @returns true if one was taken away: whoever has it may still be connected.
   */
  set({ cluster, others, clients }: Keyring): boolean {
    const pairs = [cluster, ...others];
    this.ways = this.plain === 'never' ? pairs : [...pairs, null];
    const known = new Map<string, Visitor>(clients);
    for (const { publicKey } of pairs) known.set(publicKey, NODE);
    let isFewer = false;
    for (const [key, entry] of this.#byKey) {
      if (known.has(key) || entry.visitor.role === null) continue;
      isFewer = true;
      // remembered, so that whoever is connected with it hears why nothing is open any more
      entry.visitor = { name: entry.visitor.name, role: null };
    }
    for (const [key, visitor] of known) {
      const old = this.#byKey.get(key);
      if (old) old.visitor = visitor;
      else this.#enter(key, visitor);
    }
    return isFewer;
  }

  #enter(key: string, visitor: Visitor): void {
    const tag = randomBytes(TAG_BYTES);
    // the names that ZeroMQ itself gives begin with 0
    tag[0] = (tag[0] as number) | 1;
    const entry = { visitor, tag };
    this.#byKey.set(key, entry);
    this.#byTag.set(tag.toString('latin1'), entry);
  }

  /** The name of a new connection with that key; or, if it may not come in there, who it is. */
  admit(port: Port, key: string): Buffer | Visitor {
    const entry = this.#byKey.get(key);
    if (!entry || entry.visitor.role === null) return NOBODY;
    if (port === 'peer' && entry.visitor !== NODE) return entry.visitor;
    const name = Buffer.allocUnsafe(TAG_BYTES + 4);
    name.set(entry.tag);
    this.#connections = (this.#connections + 1) >>> 0;
    name.writeUInt32BE(this.#connections, TAG_BYTES);
    return name;
  }

  /** Who is behind the connection of that name. */
  visitor(name: Buffer): Visitor {
    return this.#byTag.get(name.toString('latin1', 0, TAG_BYTES))?.visitor ?? NOBODY;
  }

  isNode(name: Buffer): boolean {
    return this.visitor(name) === NODE;
  }

  /** A connection was refused that wanted to be made. */
  refuse(port: Port, reason: Reason, more: LogFields = {}): void {
    this.#counts.refuse(port, reason);
    const level = reason === 'broken-off' ? 'debug' : 'warn';
    this.#logger[level]('access.refused', { port, reason, ...more });
  }

  /** Another node takes none of our keys. */
  refusedAt(endpoint: string): void {
    this.#logger.warn('access.failed', { endpoint });
  }
}

/** When to dial again after all our keys were refused, in ms: at once at first, for a node that restarts may take others. */
const REFUSED_MS = { min: 25, max: 1000 };
/** Refused so often in a row it is no chance any more. */
const REFUSED_TOLD = 4;

/** With which of our keys another node is dialled: after each that it refuses with the next. */
export class PeerApproach implements Approach {
  way: Way;
  readonly #access: Access;
  readonly #endpoint: string;
  /** Handshakes that failed since the last that did not. */
  #refusals = 0;

  constructor(access: Access, endpoint: string) {
    this.#access = access;
    this.#endpoint = endpoint;
    this.way = access.ways[0] ?? null;
  }

  review(): boolean {
    const isGone = this.#place < 0;
    if (isGone) this.way = this.#access.ways[0] ?? null;
    return isGone;
  }

  welcomed(): void {
    this.#refusals = 0;
  }

  failed(): number {
    const { ways } = this.#access;
    this.way = ways[(this.#place + 1) % ways.length] ?? null;
    this.#refusals += 1;
    if (this.#refusals % ways.length > 0) return 0;
    const rounds = this.#refusals / ways.length;
    if (rounds >= REFUSED_TOLD) this.#access.refusedAt(this.#endpoint);
    return Math.min(REFUSED_MS.max, REFUSED_MS.min << Math.min(rounds, 6));
  }

  get #place(): number {
    return this.#access.ways.findIndex((way) => way?.publicKey === this.way?.publicKey);
  }
}
