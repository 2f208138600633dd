import type { Config } from '../../../config/schema.ts';
import {
  computeKeyringDigest,
  createKeyringPoller,
  type Keyring,
  listRevocableFiles,
  readKeyring,
} from '../../auth/keyring.ts';
import { AuthMetrics } from '../../transport/auth-metrics.ts';
import type { AuthOptions } from '../../transport/authenticator.ts';
import type { KeyringTarget } from '../../transport/network.ts';
import { ConfigError } from '../../util/errors.ts';
import type { LogFields, Logger } from '../../util/logger.ts';
import { findMountedFiles } from '../../util/mounts.ts';

const POLL_INTERVAL_MS = 2000;

/** Holds the node's keyring, and reloads it when the key directory changes. */
export class KeyringWatcher {
  readonly access: AuthOptions;
  readonly #readIfChanged: ReturnType<typeof createKeyringPoller>;
  readonly #logger: Logger;
  /** The most recently loaded keyring. */
  keyring: Keyring;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /**
   * Loads the keyring. Returns null if the configuration does not enable authentication.
   * @throws {ConfigError} if the keys are missing or invalid.
   */
  static read({ access: { keys, plain } }: Config, logger: Logger): KeyringWatcher | null {
    return keys === '' ? null : new KeyringWatcher(keys, plain, logger);
  }

  constructor(directory: string, plain: AuthOptions['plain'], logger: Logger) {
    this.#logger = logger;
    this.keyring = readKeyring(directory);
    this.#readIfChanged = createKeyringPoller(directory, this.keyring);
    this.access = { keyring: this.keyring, plain, counts: new AuthMetrics() };
    this.access.counts.keyringDigest = computeKeyringDigest(this.keyring);
    if (plain !== 'never') logger.warn('access.moving', { plain });
    for (const path of findMountedFiles(listRevocableFiles(directory)))
      logger.warn('access.mounted', { path, command: 'keys' });
  }

  /** Polls the key directory and passes each new keyring to `network`, until `close` is called. */
  watch(network: KeyringTarget): void {
    const poll = async (): Promise<void> => {
      const result = await this.#readIfChanged();
      if (this.#isClosed) return;
      if (result instanceof ConfigError) {
        this.#logger.error('access.fault', { problem: result.problems.join('; ') });
      } else if (result !== null) {
        this.#logChanges(result);
        this.keyring = result;
        network.setKeyring(result);
        this.access.counts.keyringDigest = computeKeyringDigest(result);
      }
      this.watch(network);
    };
    this.#timer = setTimeout(poll, POLL_INTERVAL_MS).unref();
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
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
