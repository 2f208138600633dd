import type { Config } from '../../../config/schema.ts';
import {
  computeKeyringDigest,
  type Keyring,
  listRevocableFiles,
  loadKeyring,
} from '../../auth/keyring.ts';
import { createKeyringPoller } from '../../auth/keyring-poller.ts';
import { AuthMetrics } from '../../transport/auth-metrics.ts';
import type { AuthOptions } from '../../transport/authenticator.ts';
import type { KeyringTarget } from '../../transport/network.ts';
import type { LogFields, Logger } from '../../util/logger.ts';
import { findMountedFiles } from '../../util/mounts.ts';

const POLL_INTERVAL_MS = 2000;
/** Every status reply carries the problems, and one wrong copy can cause one for each client. */
const PROBLEMS_MAX = 5;

/** Holds the node's keyring, and reloads it when the key directory changes. */
export class KeyringWatcher {
  readonly access: AuthOptions;
  readonly #readIfChanged: ReturnType<typeof createKeyringPoller>;
  readonly #logger: Logger;
  /** The most recently loaded keyring. */
  keyring: Keyring;
  /** Why files in the directory are unusable. */
  problems: readonly string[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /**
   * Loads the keyring. Returns null if the configuration does not enable authentication.
   * @throws {ConfigError} if the cluster key is missing or invalid.
   */
  static read({ access: { keys, plain } }: Config, logger: Logger): KeyringWatcher | null {
    return keys === '' ? null : new KeyringWatcher(keys, plain, logger);
  }

  constructor(directory: string, plain: AuthOptions['plain'], logger: Logger) {
    this.#logger = logger;
    const loaded = loadKeyring(directory);
    this.keyring = loaded.keyring;
    this.#readIfChanged = createKeyringPoller(directory, loaded);
    this.access = { keyring: this.keyring, plain, counts: new AuthMetrics() };
    this.access.counts.keyringDigest = computeKeyringDigest(this.keyring);
    this.#report(loaded.problems);
    if (plain !== 'never') logger.warn('access.moving', { plain });
    for (const path of findMountedFiles(listRevocableFiles(directory)))
      logger.warn('access.mounted', { path, command: 'keys' });
  }

  /** Polls the key directory and passes each new keyring to `network`, until `close` is called. */
  watch(network: KeyringTarget): void {
    const poll = async (): Promise<void> => {
      const result = await this.#readIfChanged();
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
    const fields: LogFields = {
      ...(added.length > 0 && { added: added.map(([name, role]) => `${name} (${role})`) }),
      ...(removed.length > 0 && { removed }),
    };
    this.#logger.info('access.keys', fields);
    const { cluster } = this.access.keyring;
    if (cluster.publicKey === keyring.cluster.publicKey) return;
    const isOwnKeyRemoved = !keyring.rotationPairs.some(
      ({ publicKey }) => publicKey === cluster.publicKey,
    );
    if (isOwnKeyRemoved) this.#logger.error('access.outdated');
    else this.#logger.warn('access.restart');
  }
}

/** Maps each client name and each cluster key to its role. */
function listRoles({ clients, cluster, rotationPairs }: Keyring): ReadonlyMap<string, string> {
  const clientRoles = [...clients.values()].map(({ name, role }) => [name, role] as const);
  const nodeRoles = [cluster, ...rotationPairs].map(
    ({ publicKey }) => [`node ${publicKey}`, 'node'] as const,
  );
  return new Map([...clientRoles, ...nodeRoles]);
}
