import type { KeyPair } from '../../auth/curve.ts';
import {
  computeKeyringDigest,
  createKeyring,
  type Keyring,
  type ListedKeys,
  type LoadedKeyring,
  listClusterKeys,
  listRevocableFiles,
  loadKeyring,
} from '../../auth/keyring.ts';
import { createKeyringPoller } from '../../auth/keyring-poller.ts';
import { formatSecret, toSecretEntry } from '../../auth/secret.ts';
import { AuthMetrics } from '../../transport/auth-metrics.ts';
import type { AuthOptions } from '../../transport/authenticator.ts';
import type { KeyringTarget } from '../../transport/network.ts';
import type { Logger } from '../../util/logger.ts';
import { findMountedFiles } from '../../util/mounts.ts';
import type { GivenAccess } from './node-credentials.ts';

const POLL_INTERVAL_MS = 2000;
/** Every status reply carries the problems, and one wrong copy can cause one for each client. */
const PROBLEMS_MAX = 5;

const STAGES = { listen: 'open', dial: 'closing', never: 'rotating' } as const;
/** No key file can have this name, because it contains a colon. */
const OWNER = { name: 'directory:owner', role: 'admin' } as const;

/** Holds the node's keyring, and reloads it when the key directory changes. */
export class KeyringWatcher {
  readonly access: AuthOptions;
  /** The value of the option `secret` with which a client connects as this node. */
  readonly secret: string;
  /** Null without a key directory. */
  readonly #readIfChanged: ReturnType<typeof createKeyringPoller> | null;
  readonly #logger: Logger;
  /** The most recently loaded keyring. */
  keyring: Keyring;
  /** Why files in the directory are unusable. */
  problems: readonly string[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /**
   * Loads the keyring. Returns null if the node has no authentication.
   *
   * @param ownKey the key in the node's directory. It is the cluster key unless another was given.
   * @throws {ConfigError} if the secret or the cluster key is unusable.
   */
  static read(
    { config: { access }, secret }: GivenAccess,
    logger: Logger,
    ownKey: KeyPair | null = null,
  ): KeyringWatcher | null {
    const listed = listClusterKeys(secret);
    if (access.keys !== '')
      return new KeyringWatcher(loadKeyring(access.keys, listed), listed, access.keys, logger);
    const [first, ...others] = (listed ?? [ownKey]).filter((pair) => pair !== null);
    if (first === undefined) return null;
    const keyring = createKeyring(first, ...others);
    const implicit = new Map(keyring.implicit);
    if (ownKey !== null) implicit.set(ownKey.publicKey, OWNER);
    const loaded = { keyring: { ...keyring, implicit }, problems: [] };
    return new KeyringWatcher(loaded, listed, null, logger);
  }

  private constructor(
    loaded: LoadedKeyring,
    listed: ListedKeys,
    directory: string | null,
    logger: Logger,
  ) {
    const entries = listed ?? [loaded.keyring.cluster];
    const plain = entries[0] === null ? 'listen' : entries.includes(null) ? 'dial' : 'never';
    this.#logger = logger;
    this.keyring = loaded.keyring;
    this.secret = formatSecret(entries.map(toSecretEntry));
    this.#readIfChanged =
      directory === null ? null : createKeyringPoller(directory, loaded, listed);
    this.access = { keyring: this.keyring, plain, counts: new AuthMetrics() };
    this.access.counts.keyringDigest = computeKeyringDigest(this.keyring);
    this.#report(loaded.problems);
    if (entries.length > 1) logger.warn('access.moving', { stage: STAGES[plain] });
    for (const path of directory === null ? [] : findMountedFiles(listRevocableFiles(directory)))
      logger.warn('access.mounted', { path, command: 'keys' });
  }

  /** True if the cluster key is the one that the node has generated in its directory. */
  get hasOnlyOwnKey(): boolean {
    return this.keyring.implicit?.get(this.keyring.cluster.publicKey) === OWNER;
  }

  /** Polls the key directory and passes each new keyring to `network`, until `close` is called. */
  watch(network: KeyringTarget): void {
    const readIfChanged = this.#readIfChanged;
    if (readIfChanged === null) return;
    const poll = async (): Promise<void> => {
      const result = await readIfChanged();
      if (this.#isClosed) return;
      if (result !== null) {
        const { keyring, problems } = result;
        this.#logChanges(keyring);
        this.keyring = keyring;
        network.setKeyring(keyring);
        this.access.counts.keyringDigest = computeKeyringDigest(keyring);
        this.#report(problems);
      }
      this.watch(network);
    };
    this.#timer = setTimeout(poll, POLL_INTERVAL_MS).unref();
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }

  #report(problems: readonly string[]): void {
    const omitted = problems.length - PROBLEMS_MAX;
    this.problems =
      omitted > 0
        ? [...problems.slice(0, PROBLEMS_MAX), `the node's log has ${omitted} more`]
        : problems;
    this.access.counts.setProblemCount(problems.length);
    if (problems.length > 0) this.#logger.error('access.fault', { problem: problems.join('; ') });
  }

  #logChanges(keyring: Keyring): void {
    const [previous, current] = [listRoles(this.keyring), listRoles(keyring)];
    const added = [...current].filter(([name, role]) => previous.get(name) !== role);
    const removed = [...previous.keys()].filter((name) => !current.has(name));
    this.#logger.info('access.keys', {
      ...(added.length > 0 && { added: added.map(([name, role]) => `${name} (${role})`) }),
      ...(removed.length > 0 && { removed }),
    });
  }
}

function listRoles({ clients }: Keyring): ReadonlyMap<string, string> {
  return new Map([...clients.values()].map(({ name, role }) => [name, role]));
}
