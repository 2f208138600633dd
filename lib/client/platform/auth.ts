import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { capability } from 'zeromq';
import { type ClientCredentials, readClientCredentials } from '../../auth/keyring.ts';
import type * as Dial from '../../transport/dial.ts';
import { type MechanismProbe, probeMechanism } from '../../transport/greeting.ts';
import { unambiguous } from '../../util/characters.ts';
import { ConfigError } from '../../util/errors.ts';
import { emitWarning } from '../common/warning.ts';
import { type ClientPort, isPort } from './port-probe.ts';

export type ClientAuthOptions = {
  /** The path of the client's NAME.key_secret file, or null to connect without authentication. */
  readonly file: string | null;
  /** Whether to fall back to plaintext for nodes that do not use keys yet. */
  readonly plain?: boolean | undefined;
};

/** Holds the client's CURVE credentials. */
export class ClientAuth {
  #options: ClientAuthOptions;
  /** The cluster key that each endpoint accepted last, with which a new socket starts. */
  readonly acceptedKeys = new Map<string, string | null>();
  keys: ClientCredentials | null = null;

  /** @throws {ConfigError} If the key file cannot be used. */ #lastWarning: string | null = null;

  constructor(options: ClientAuthOptions = { file: null }) {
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
    this.acceptedKeys.clear();
    return true;
  }

  #load({ file, plain = false }: ClientAuthOptions): void {
    const keys = file === null ? null : this.#read(file);
    if (file === null && plain) {
      const message = 'plain: requires keys; a client without keys always connects in plaintext';
      throw new ConfigError([message]);
    }
    if (keys !== null && !capability.curve) throw new ConfigError([CURVE_UNAVAILABLE]);
    this.keys = keys;
  }

  /** The cluster public keys to try, in order. Null stands for a plaintext connection. */
  get serverKeys(): readonly (string | null)[] {
    if (this.keys === null) return [null];
    return [...this.keys.serverKeys, ...(this.#options.plain === true ? [null] : [])];
  }

  get file(): string {
    return this.#options.file ?? '';
  }

  /** Each socket needs its own strategy, or two would skip the right key by both moving on. */
  strategyFor(endpoint: string, port: ClientPort = 'client'): ClientDialStrategy {
    return new ClientDialStrategy(this, endpoint, port);
  }

  /** Reads the key file again, because the cluster key or the client key may have been rotated. */
  reloadKeys(): void {
    const { file } = this.#options;
    try {
      // A pipe can be read only once, and an application may delete the file after it has connected.
      if (file !== null && statSync(file, { throwIfNoEntry: false })?.isFile()) {
        const keys = this.#read(file);
        if (!isDeepStrictEqual(keys, this.keys)) this.keys = keys;
      }
    } catch (error) {
      this.#warnOnce(
        `the client keeps its previous keys, but its next start will fail: ${(error as Error).message}`,
      );
    }
  }

  #read(file: string): ClientCredentials {
    const problems: string[] = [];
    const keys = readClientCredentials(file, problems);
    if (problems.length === 0) this.#lastWarning = null;
    else this.#warnOnce(`the client ignores a key of a rotation: ${problems.join('; ')}`);
    return keys;
  }

  #warnOnce(message: string): void {
    if (message !== this.#lastWarning) emitWarning(message);
    this.#lastWarning = message;
  }
}

const CURVE_UNAVAILABLE =
  'keys: the zeromq package was built without CURVE support; install its prebuilt binary';

/** The number of early closes per cluster key after which a key mismatch is reported. */
const EARLY_CLOSES_MAX = 3;
/**
 * A handshake that fails within this time, plus network latency, is an early close, which suggests
 * a wrong cluster key. A node that is out of file descriptors also closes connections, but later.
 */
const EARLY_CLOSE_MS = 20;

/** Redial delays: to try the next key, for a node that may be starting, and after a rejection. */
const REDIAL_MS = { nextKey: 10, starting: 100, rejected: 1000 } as const;

export class ClientDialStrategy implements Dial.DialStrategy {
  /** The reason that authentication fails, or null if no failure is known. */
  authError: string | null = null;
  readonly endpoint: string;
  readonly #auth: ClientAuth;
  readonly #port: ClientPort;
  /** The index in `ClientAuth.serverKeys` of the key being tried. */
  #keyIndex: number;
  /** The keys with which the current socket was created. */
  #dialedKeys: ClientCredentials | null;
  /** The number of consecutive handshakes that the node closed early. */
  #earlyCloses = 0;

  constructor(auth: ClientAuth, endpoint: string, port: ClientPort) {
    this.#auth = auth;
    this.#port = port;
    this.endpoint = endpoint;
    this.#dialedKeys = auth.keys;
    const accepted = auth.acceptedKeys.get(endpoint);
    this.#keyIndex = accepted === undefined ? 0 : Math.max(0, auth.serverKeys.indexOf(accepted));
  }

  /** The CURVE options for a new socket. Empty for a plaintext connection. */
  get credentials() {
    const { keys } = this.#auth;
    this.#dialedKeys = keys;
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
    this.#auth.acceptedKeys.set(this.endpoint, this.#serverKey);
    this.authError = null;
    this.#earlyCloses = 0;
  }

  /** Diagnoses a failed handshake, and returns the redial delay in milliseconds. */
  async onRejected({ status, code }: Dial.HandshakeError, tookMs: number): Promise<number> {
    // An error ends watches, so it is reported only for the keys that are in the files now.
    this.#auth.reloadKeys();
    const { keys, file } = this.#auth;
    if (keys !== this.#dialedKeys) {
      this.authError = null;
      this.#earlyCloses = 0;
      return REDIAL_MS.nextKey;
    }
    if (keys === null) {
      if (!(await this.#requiresKey(code))) return REDIAL_MS.starting;
      return this.#recordAuthError(KEY_REQUIRED);
    }
    if (status !== undefined) return this.#recordAuthError(formatUnknownKey(keys, file));
    const probe = await probeMechanism(this.endpoint);
    if (probe === null) return REDIAL_MS.starting;
    const isPlaintext = this.#serverKey === null;
    if (isPlaintext !== (probe.mechanism === 'NULL')) return this.#switchMechanism(probe);
    if (isPlaintext || tookMs > EARLY_CLOSE_MS + 2 * probe.tookMs) return REDIAL_MS.starting;
    this.#earlyCloses++;
    this.#keyIndex = (this.#keyIndex + 1) % keys.serverKeys.length;
    if (this.#earlyCloses < EARLY_CLOSES_MAX * keys.serverKeys.length) return REDIAL_MS.nextKey;
    const isOtherPort = await this.#isOtherPort(keys);
    return this.#recordAuthError(
      isOtherPort ? WRONG_PORT[this.#port] : formatClusterKeyMismatch(file),
    );
  }

  /** Returns whether the endpoint accepts these keys as the port that this socket cannot use. */
  async #isOtherPort({ pair, serverKeys }: ClientCredentials): Promise<boolean> {
    const port = this.#port === 'client' ? 'events' : 'client';
    for (const curveServerKey of serverKeys) {
      const credentials = {
        curveServerKey,
        curvePublicKey: pair.publicKey,
        curveSecretKey: pair.secretKey,
      };
      if (await isPort(port, { endpoint: this.endpoint, credentials })) return true;
    }
    return false;
  }

  /** A node with keys often closes a plaintext connection before it has named its own mechanism. */
  async #requiresKey(code: string | undefined): Promise<boolean> {
    if (code !== 'EPIPE' && code !== 'ECONNRESET') return code === 'ERR_ZMTP_MECHANISM_MISMATCH';
    return (await probeMechanism(this.endpoint))?.mechanism === 'CURVE';
  }

  /** Switches between CURVE and plaintext to match the node. Returns the redial delay. */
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
    return REDIAL_MS.rejected;
  }
}

/** By the port that the client needs. */
const WRONG_PORT = {
  client: 'the endpoint is an events port; use the client port instead',
  events: 'the endpoint is a client port; use the events port instead',
} as const;
const KEY_REQUIRED =
  'the cluster requires a key: pass the NAME.key_secret file created for this client ' +
  '(--keys FILE, or the keys option of connect)';
const KEYS_NOT_ENABLED =
  'the cluster does not use keys: omit the key, or add --plain (plain: true in connect, or --access.plain dial with --access.keys) ' +
  'while the cluster is being migrated to keys';

function formatUnknownKey({ name }: ClientCredentials, file: string): string {
  return (
    `the cluster does not recognize the key of ${unambiguous(name)} in ${file}: ` +
    'add it with raftmq keys add and install it on every node. If it is installed, check that ' +
    'the endpoint is not a peer port, which accepts no client key'
  );
}

function formatClusterKeyMismatch(file: string): string {
  return (
    `cluster key mismatch: ${file} was created for a different cluster. Check the key file and ` +
    'the endpoints. If the cluster key was rotated, put the new cluster.key next to the key file'
  );
}
