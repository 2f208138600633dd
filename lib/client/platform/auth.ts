import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { readClientCredentials } from '../../auth/keyring.ts';
import { NO_SECRET, parseSecret, type SecretEntry, type SecretKey } from '../../auth/secret.ts';
import type * as Dial from '../../transport/dial.ts';
import { type MechanismProbe, probeMechanism, requiresKey } from '../../transport/greeting.ts';
import { unambiguous } from '../../util/characters.ts';
import { ConfigError } from '../../util/errors.ts';
import { emitWarning } from '../common/warning.ts';
import type { DialTarget } from './dial.ts';
import { LACKS_CURVE } from './open-socket.ts';

/** The client's key file, or else its secret. With neither, it connects without authentication. */
export type ClientAuthOptions = {
  readonly keys?: string | null | undefined;
  readonly secret?: string | null | undefined;
  /** True if the node is known to accept these, so that a rejection comes from another one at its ports. */
  readonly areAccepted?: boolean;
};

/** Holds the client's CURVE credentials. */
export class ClientAuth {
  /** The entry that each endpoint accepted last, with which a new socket starts. */
  readonly accepted = new Map<string, SecretEntry>();
  /** The keys to try, in order. A key file is a list with one entry. */
  entries: readonly SecretEntry[] = [];
  /** Looks for other credentials after a failed handshake, and passes them to `replace`. */
  refresh: () => void = () => {};
  #options: ClientAuthOptions;
  /** The client's name in its key file. */
  #name = '';
  #lastWarning: string | null = null;

  /** @throws {ConfigError} If the key file cannot be used. */
  constructor(options: ClientAuthOptions = {}) {
    this.#options = options;
    this.#load(options);
  }

  /**
   * Switches to other credentials, and returns whether they differ.
   * @throws {ConfigError} If the key file cannot be used. The previous credentials then remain.
   */
  replace(options: ClientAuthOptions): boolean {
    if (isDeepStrictEqual(options, this.#options)) return false;
    this.#load(options);
    this.#options = options;
    return true;
  }

  #load({ keys, secret }: ClientAuthOptions): void {
    const file = keys ? readClientCredentials(keys) : null;
    const entries = file ? [file] : parseSecret(secret ?? NO_SECRET);
    if (entries.some(Boolean) && LACKS_CURVE) throw new ConfigError([CURVE_UNAVAILABLE]);
    this.#name = file?.name ?? '';
    if (!isDeepStrictEqual(entries, this.entries)) this.entries = entries;
  }

  /** Each socket needs its own strategy, or two would skip the right key by both moving on. */
  strategyFor(endpoint: string): ClientDialStrategy {
    return new ClientDialStrategy(this, endpoint);
  }

  /** Reads the credentials again, because a key file or a node's directory may have changed. */
  reloadKeys(): void {
    this.refresh();
    const { keys } = this.#options;
    try {
      // A pipe can be read only once, and an application may delete the file after it has connected.
      if (keys && statSync(keys, { throwIfNoEntry: false })?.isFile()) this.#load(this.#options);
      this.#lastWarning = null;
    } catch (error) {
      const message = `the client keeps its previous keys, but its next start will fail: ${(error as Error).message}`;
      if (message !== this.#lastWarning) emitWarning(message);
      this.#lastWarning = message;
    }
  }

  /** Explains why a node rejects these credentials, or returns null if they are not at fault. */
  describe(failure: keyof typeof SECRET_FAILURES | 'missing'): string | null {
    const { keys, areAccepted } = this.#options;
    if (areAccepted) return null;
    if (failure === 'missing') return SECRET_REQUIRED;
    return keys ? KEY_FILE_FAILURES[failure](keys, this.#name) : SECRET_FAILURES[failure];
  }
}

const CURVE_UNAVAILABLE =
  'the zeromq package was built without CURVE support, which authentication requires; install its prebuilt binary';

/** The number of early closes per cluster key after which a key mismatch is reported. */
const EARLY_CLOSES_MAX = 3;
/**
 * A handshake that fails within this time, plus network latency, is an early close, which suggests
 * a wrong cluster key. A node that is out of file descriptors also closes connections, but later.
 */
const EARLY_CLOSE_MS = 20;

/** The errors of a plaintext handshake with a node that requires a key. */
const REJECTION_CODES: readonly unknown[] = ['EPIPE', 'ECONNRESET', 'ERR_ZMTP_MECHANISM_MISMATCH'];

/** Redial delays: to try the next key, for a node that may be starting, and after a rejection. */
const REDIAL_MS = { nextKey: 10, starting: 100, rejected: 1000 } as const;

export class ClientDialStrategy implements Dial.DialStrategy {
  /** The reason that authentication fails, or null if no failure is known. */
  authError: string | null = null;
  readonly endpoint: string;
  readonly #auth: ClientAuth;
  /** The index in `ClientAuth.entries` of the key being tried. */
  #index: number;
  /** The list from which the current socket has its key. */
  #dialedEntries: readonly SecretEntry[];
  /** The number of consecutive handshakes that the node closed early. */
  #earlyCloses = 0;

  constructor(auth: ClientAuth, endpoint: string) {
    this.#auth = auth;
    this.endpoint = endpoint;
    this.#dialedEntries = auth.entries;
    const accepted = auth.accepted.get(endpoint);
    this.#index = accepted === undefined ? 0 : Math.max(0, auth.entries.indexOf(accepted));
  }

  /** The CURVE options for a new socket. Empty for a plaintext connection. */
  get credentials(): DialTarget['credentials'] {
    this.#dialedEntries = this.#auth.entries;
    const entry = this.#entry;
    return entry === null ? {} : toSocketOptions(entry);
  }

  get #entry(): SecretEntry {
    return this.#dialedEntries[this.#index % this.#dialedEntries.length] ?? null;
  }

  onAccepted(): void {
    this.#auth.accepted.set(this.endpoint, this.#entry);
    this.authError = null;
    this.#earlyCloses = 0;
  }

  /** Diagnoses a failed handshake, and returns the redial delay in milliseconds. */
  async onRejected({ status, code }: Dial.HandshakeError, tookMs: number): Promise<number> {
    const auth = this.#auth;
    // An error ends watches, so it is reported only for the keys that are in the files now.
    auth.reloadKeys();
    if (auth.entries !== this.#dialedEntries) {
      this.authError = null;
      this.#earlyCloses = 0;
      return REDIAL_MS.nextKey;
    }
    const keys = auth.entries.filter((entry) => entry !== null);
    if (keys.length === 0) {
      const isRejected = REJECTION_CODES.includes(code) && (await requiresKey(this.endpoint));
      if (!isRejected) return REDIAL_MS.starting;
      return this.#recordAuthError(auth.describe('missing'));
    }
    if (status !== undefined) return this.#recordAuthError(auth.describe('unknown'));
    const probe = await probeMechanism(this.endpoint);
    if (probe === null) return REDIAL_MS.starting;
    const entry = this.#entry;
    if ((entry === null) !== (probe.mechanism === 'NULL')) return this.#switchMechanism(probe);
    if (entry === null) return REDIAL_MS.starting;
    // A busy host closes late for a wrong key too, so the next key is tried either way.
    const next = keys[(keys.indexOf(entry) + 1) % keys.length] ?? entry;
    this.#index = this.#dialedEntries.indexOf(next);
    if (tookMs > EARLY_CLOSE_MS + 2 * probe.tookMs) return REDIAL_MS.starting;
    if (++this.#earlyCloses < EARLY_CLOSES_MAX * keys.length) return REDIAL_MS.nextKey;
    return this.#recordAuthError(auth.describe('mismatch'));
  }

  /** Switches between CURVE and plaintext to match the node. Returns the redial delay. */
  #switchMechanism({ mechanism }: MechanismProbe): number {
    const isPlaintext = mechanism === 'NULL';
    const index = this.#auth.entries.findIndex((entry) => (entry === null) === isPlaintext);
    if (index < 0) return this.#recordAuthError(this.#auth.describe('open'));
    this.#index = index;
    return REDIAL_MS.nextKey;
  }

  #recordAuthError(message: string | null): number {
    this.authError = message;
    this.#earlyCloses = 0;
    return message === null ? REDIAL_MS.starting : REDIAL_MS.rejected;
  }
}

function toSocketOptions({ pair, serverKey }: SecretKey): DialTarget['credentials'] {
  return {
    curveServerKey: serverKey,
    curvePublicKey: pair.publicKey,
    curveSecretKey: pair.secretKey,
  };
}

const SECRET_REQUIRED =
  'the secret is missing: the cluster requires one, so set RAFTMQ_SECRET (or the option secret of ' +
  'connect), or pass a key file (--keys FILE, or the option keys). raftmq work and raftmq lock do not ' +
  'pass the variable on. An embedded node without members needs only --data DIR, or the option data';
/** With CURVE, a node closes the connection in the same way for a wrong socket type and for a wrong cluster key. */
const RIGHT_PORT = 'check that no client port is given as an events port, or the reverse';
const NOT_PEER_PORT = 'check that the endpoint is not a peer port, which accepts no client key';

/** By what the node does: it has no authentication, has another cluster key, or lacks the client's key. */
const SECRET_FAILURES = {
  open:
    'the cluster has no secret, but this client has one: unset RAFTMQ_SECRET (or the option secret ' +
    'of connect), or set it to SECRET,none while the cluster is being closed',
  mismatch:
    'the secret is wrong: the cluster has another one. Check RAFTMQ_SECRET (or the option secret of ' +
    `connect), which is NEW,OLD during a rotation. If it is right, ${RIGHT_PORT}`,
  unknown:
    'the secret is wrong: the cluster does not recognize its client key, or has revoked it. Get a ' +
    `current value with raftmq secret --role. If it is current, ${NOT_PEER_PORT}`,
};

const KEY_FILE_FAILURES: Record<
  keyof typeof SECRET_FAILURES,
  (file: string, name: string) => string
> = {
  open: (file) =>
    `the cluster does not use keys: omit ${file}. While the cluster is being closed, set ` +
    'RAFTMQ_SECRET to VALUE,none instead, where raftmq secret --keys FILE prints VALUE',
  mismatch: (file) =>
    `cluster key mismatch: ${file} was created for a different cluster. Check the key file and ` +
    `its cluster.key, which a rotation replaces. If both are right, ${RIGHT_PORT}`,
  unknown: (file, name) =>
    `the cluster does not recognize the key of ${unambiguous(name)} in ${file}: ` +
    `add it with raftmq keys add and install it on every node. If it is installed, ${NOT_PEER_PORT}`,
};
