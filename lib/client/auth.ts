import { statSync } from 'node:fs';
import { capability } from 'zeromq';
import { type ClientCredentials, readClientCredentials } from '../auth/keyring.ts';
import type * as Dial from '../transport/dial.ts';
import { distinct } from '../util/characters.ts';
import { ConfigError } from '../util/errors.ts';
import { type Greeting, greetingAt } from './probe.ts';

export type AccessOptions = {
  /** The file with its key, NAME.key_secret; null for none. */
  readonly file: string | null;
  /** It also asks nodes that take no keys yet, in the clear. */
  readonly plain?: boolean | undefined;
};

/** The key of a client, and what it has learned of each endpoint. */
export class Access {
  readonly #options: AccessOptions;
  readonly #approaches = new Map<string, Approach>();
  keys: ClientCredentials | null;

  /** @throws {ConfigError} if the key cannot be used; says why. */
  constructor(options: AccessOptions = { file: null }) {
    this.#options = options;
    const { file, plain = false } = options;
    this.keys = file === null ? null : readClientCredentials(file);
    if (file === null && plain) {
      const message = 'plain: only beside keys; without them a client always asks in the clear';
      throw new ConfigError([message]);
    }
    if (this.keys !== null && !capability.curve) throw new ConfigError([WITHOUT_CURVE]);
  }

  get ways(): readonly (string | null)[] {
    if (this.keys === null) return [null];
    return [...this.keys.serverKeys, ...(this.#options.plain === true ? [null] : [])];
  }

  get file(): string {
    return this.#options.file ?? '';
  }

  to(endpoint: string): Approach {
    const known = this.#approaches.get(endpoint) ?? new Approach(this, endpoint);
    this.#approaches.set(endpoint, known);
    return known;
  }

  /** Reads the file once more: the cluster, or this client, may have got another key since. */
  reread(): void {
    const { file } = this.#options;
    try {
      // a pipe can be read only once
      if (file !== null && statSync(file).isFile()) this.keys = readClientCredentials(file);
    } catch {
      // what was known before still counts
    }
  }
}

const WITHOUT_CURVE =
  'keys: the zeromq package was built without CURVE here: install the one that comes prebuilt';

/** Handshakes that break off at once, before it is said that the key of the cluster is another one. */
const ENDINGS_MAX = 3;
/** Beyond what the way to the node takes. A node that is short of files ends them too, but later. */
const AT_ONCE_MS = 20;

/** When to dial again, in ms: another way, a node that is about to start, one that has refused. */
const AGAIN_MS = { otherwise: 10, soon: 100, refused: 1000 } as const;

export class Approach implements Dial.DialStrategy {
  /** In words, why nobody comes in; null while that is not known. */
  refusal: string | null = null;
  readonly endpoint: string;
  readonly #access: Access;
  /** The place of the present way among those of the client. */
  #way = 0;
  /** Handshakes in a row that broke off at once. */
  #endings = 0;

  constructor(access: Access, endpoint: string) {
    this.#access = access;
    this.endpoint = endpoint;
  }

  /** The options of a socket that dials with a key, or in the clear. */
  get credentials() {
    const { keys } = this.#access;
    const curveServerKey = this.#serverKey;
    if (keys === null || curveServerKey === null) return {};
    const { publicKey: curvePublicKey, secretKey: curveSecretKey } = keys.pair;
    return { curveServerKey, curvePublicKey, curveSecretKey };
  }

  get #serverKey(): string | null {
    const { ways } = this.#access;
    return ways[this.#way % ways.length] ?? null;
  }

  onAccepted(): void {
    this.refusal = null;
    this.#endings = 0;
  }

  async onRejected({ status, code }: Dial.HandshakeError, tookMs: number): Promise<number> {
    const { keys, file } = this.#access;
    if (keys === null) {
      if (code !== 'ERR_ZMTP_MECHANISM_MISMATCH') return AGAIN_MS.soon;
      return this.#refuse(DEMANDED);
    }
    if (status !== undefined) return this.#refuse(unknownKey(keys, file));
    const greeting = await greetingAt(this.endpoint);
    if (greeting === null) return AGAIN_MS.soon;
    const isPlain = this.#serverKey === null;
    if (isPlain !== (greeting.mechanism === 'NULL')) return this.#turnTo(greeting);
    if (isPlain || tookMs > AT_ONCE_MS + 2 * greeting.tookMs) return AGAIN_MS.soon;
    this.#endings++;
    this.#way = (this.#way + 1) % keys.serverKeys.length;
    if (this.#endings < ENDINGS_MAX * keys.serverKeys.length) return AGAIN_MS.otherwise;
    return this.#refuse(anotherCluster(file));
  }

  /** The node takes connections of the other kind. */
  #turnTo({ mechanism }: Greeting): number {
    const isPlain = mechanism === 'NULL';
    const place = this.#access.ways.findIndex((way) => (way === null) === isPlain);
    if (place < 0) return this.#refuse(NOT_TAKEN);
    this.#way = place;
    return AGAIN_MS.otherwise;
  }

  #refuse(why: string): number {
    this.refusal = why;
    this.#endings = 0;
    this.#access.reread();
    return AGAIN_MS.refused;
  }
}

const DEMANDED =
  'the cluster demands a key: give the file NAME.key_secret that was made for this client (--keys FILE, or keys of connect)';
const NOT_TAKEN =
  'the cluster takes no keys: leave them out, or add --plain (plain: true of connect) while it is moved to keys';

function unknownKey({ name }: ClientCredentials, file: string): string {
  return `the nodes do not know the key of ${distinct(name)} in ${file}: have it added there (raftmq keys add), on every node`;
}

function anotherCluster(file: string): string {
  return `this is not the cluster that ${file} is for: take the key of this one, or other endpoints. If the cluster has got a new key, put its cluster.key beside the file`;
}
