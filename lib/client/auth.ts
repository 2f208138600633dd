import { statSync } from 'node:fs';
import { capability } from 'zeromq';
import { type ClientCredentials, readClientCredentials } from '../auth/keyring.ts';
import type * as Dial from '../transport/dial.ts';
import { unambiguous } from '../util/characters.ts';
import { ConfigError } from '../util/errors.ts';
import { type MechanismProbe, probeMechanism } from './probe.ts';

export type ClientAuthOptions = {
  /** The file with its key, NAME.key_secret; null for none. */
  readonly file: string | null;
  /** It also asks nodes that take no keys yet, in the clear. */
  readonly plain?: boolean | undefined;
};

/** The key of a client, and what it has learned of each endpoint. */
export class ClientAuth {
  readonly #options: ClientAuthOptions;
  readonly #strategies = new Map<string, ClientDialStrategy>();
  keys: ClientCredentials | null;

  /** @throws {ConfigError} if the key cannot be used; says why. */
  constructor(options: ClientAuthOptions = { file: null }) {
    this.#options = options;
    const { file, plain = false } = options;
    this.keys = file === null ? null : readClientCredentials(file);
    if (file === null && plain) {
      const message = 'plain: only beside keys; without them a client always asks in the clear';
      throw new ConfigError([message]);
    }
    if (this.keys !== null && !capability.curve) throw new ConfigError([CURVE_UNAVAILABLE]);
  }

  get serverKeys(): readonly (string | null)[] {
    if (this.keys === null) return [null];
    return [...this.keys.serverKeys, ...(this.#options.plain === true ? [null] : [])];
  }

  get file(): string {
    return this.#options.file ?? '';
  }

  strategyFor(endpoint: string): ClientDialStrategy {
    const strategy = this.#strategies.get(endpoint) ?? new ClientDialStrategy(this, endpoint);
    this.#strategies.set(endpoint, strategy);
    return strategy;
  }

  /** Reads the file once more: the cluster, or this client, may have got another key since. */
  reloadKeys(): void {
    const { file } = this.#options;
    try {
      // a pipe can be read only once
      if (file !== null && statSync(file).isFile()) this.keys = readClientCredentials(file);
    } catch {
      // what was known before still counts
    }
  }
}

const CURVE_UNAVAILABLE =
  'keys: the zeromq package was built without CURVE here: install the one that comes prebuilt';

/** Handshakes that break off at once, before it is said that the key of the cluster is another one. */
const EARLY_CLOSES_MAX = 3;
/** Beyond what the way to the node takes. A node that is short of files ends them too, but later. */
const EARLY_CLOSE_MS = 20;

/** When to dial again, in ms: another way, a node that is about to start, one that has refused. */
const REDIAL_MS = { nextKey: 10, starting: 100, rejected: 1000 } as const;

export class ClientDialStrategy implements Dial.DialStrategy {
  /** In words, why nobody comes in; null while that is not known. */
  authError: string | null = null;
  readonly endpoint: string;
  readonly #auth: ClientAuth;
  /** The place of the present way among those of the client. */
  #keyIndex = 0;
  /** Handshakes in a row that broke off at once. */
  #earlyCloses = 0;

  constructor(auth: ClientAuth, endpoint: string) {
    this.#auth = auth;
    this.endpoint = endpoint;
  }

  /** The options of a socket that dials with a key, or in the clear. */
  get credentials() {
    const { keys } = this.#auth;
    const curveServerKey = this.#serverKey;
    if (keys === null || curveServerKey === null) return {};
    const { publicKey: curvePublicKey, secretKey: curveSecretKey } = keys.pair;
    return { curveServerKey, curvePublicKey, curveSecretKey };
  }

  get #serverKey(): string | null {
    const { serverKeys } = this.#auth;
    return serverKeys[this.#keyIndex % serverKeys.length] ?? null;
  }

  onAccepted(): void {
    this.authError = null;
    this.#earlyCloses = 0;
  }

  async onRejected({ status, code }: Dial.HandshakeError, tookMs: number): Promise<number> {
    const { keys, file } = this.#auth;
    if (keys === null) {
      if (code !== 'ERR_ZMTP_MECHANISM_MISMATCH') return REDIAL_MS.starting;
      return this.#recordAuthError(KEY_REQUIRED);
    }
    if (status !== undefined) return this.#recordAuthError(formatUnknownKey(keys, file));
    const greeting = await probeMechanism(this.endpoint);
    if (greeting === null) return REDIAL_MS.starting;
    const isPlaintext = this.#serverKey === null;
    if (isPlaintext !== (greeting.mechanism === 'NULL')) return this.#switchMechanism(greeting);
    if (isPlaintext || tookMs > EARLY_CLOSE_MS + 2 * greeting.tookMs) return REDIAL_MS.starting;
    this.#earlyCloses++;
    this.#keyIndex = (this.#keyIndex + 1) % keys.serverKeys.length;
    if (this.#earlyCloses < EARLY_CLOSES_MAX * keys.serverKeys.length) return REDIAL_MS.nextKey;
    return this.#recordAuthError(formatClusterKeyMismatch(file));
  }

  /** The node takes connections of the other kind. */
  #switchMechanism({ mechanism }: MechanismProbe): number {
    const isPlaintext = mechanism === 'NULL';
    const index = this.#auth.serverKeys.findIndex(
      (serverKey) => (serverKey === null) === isPlaintext,
    );
    if (index < 0) return this.#recordAuthError(KEYS_NOT_ENABLED);
    this.#keyIndex = index;
    return REDIAL_MS.nextKey;
  }

  #recordAuthError(message: string): number {
    this.authError = message;
    this.#earlyCloses = 0;
    this.#auth.reloadKeys();
    return REDIAL_MS.rejected;
  }
}

const KEY_REQUIRED =
  'the cluster demands a key: give the file NAME.key_secret that was made for this client (--keys FILE, or keys of connect)';
const KEYS_NOT_ENABLED =
  'the cluster takes no keys: leave them out, or add --plain (plain: true of connect) while it is moved to keys';

function formatUnknownKey({ name }: ClientCredentials, file: string): string {
  return `the nodes do not know the key of ${unambiguous(name)} in ${file}: have it added there (raftmq keys add), on every node`;
}

function formatClusterKeyMismatch(file: string): string {
  return `this is not the cluster that ${file} is for: take the key of this one, or other endpoints. If the cluster has got a new key, put its cluster.key beside the file`;
}
