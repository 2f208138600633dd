import type { Config } from '../../config/schema.ts';
import {
  computeKeyringDigest,
  createKeyringPoller,
  type Keyring,
  readKeyring,
} from '../auth/keyring.ts';
import { AuthMetrics } from '../transport/auth-metrics.ts';
import type { AuthOptions } from '../transport/authenticator.ts';
import type { KeyringTarget } from '../transport/network.ts';
import { ConfigError } from '../util/errors.ts';
import type { LogFields, Logger } from '../util/logger.ts';

/** How often the directory of keys is looked at, in ms. */
const LOOK_MS = 2000;

/** The keys that a node runs with, as its directory has them from time to time. */
export class Keys {
  readonly access: AuthOptions;
  readonly #look: ReturnType<typeof createKeyringPoller>;
  readonly #logger: Logger;
  /** As the directory had them last. */
  keyring: Keyring;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /**
   * @returns null if the configuration names no keys.
   * @throws {ConfigError} if they cannot be used.
   */
  static read({ access: { keys, plain } }: Config, logger: Logger): Keys | null {
    return keys === '' ? null : new Keys(keys, plain, logger);
  }

  constructor(directory: string, plain: AuthOptions['plain'], logger: Logger) {
    this.#logger = logger;
    this.keyring = readKeyring(directory);
    this.#look = createKeyringPoller(directory, this.keyring);
    this.access = { keyring: this.keyring, plain, counts: new AuthMetrics() };
    this.access.counts.keyringDigest = computeKeyringDigest(this.keyring);
    if (plain !== 'never') logger.warn('access.moving', { plain });
  }

  /** Tells `network` of keys that come and go, until `close`. */
  follow(network: KeyringTarget): void {
    const look = async (): Promise<void> => {
      const found = await this.#look();
      if (this.#isClosed) return;
      if (found instanceof ConfigError) {
        this.#logger.error('access.fault', { problem: found.problems.join('; ') });
      } else if (found !== null) {
        this.#tell(found);
        this.keyring = found;
        network.setKeyring(found);
        this.access.counts.keyringDigest = computeKeyringDigest(found);
      }
      this.follow(network);
    };
    this.#timer = setTimeout(look, LOOK_MS).unref();
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }

  #tell(keyring: Keyring): void {
    const [old, now] = [rolesIn(this.keyring), rolesIn(keyring)];
    const added = [...now].filter(([who, role]) => old.get(who) !== role);
    const removed = [...old.keys()].filter((who) => !now.has(who));
    const fields: LogFields = {
      ...(added.length > 0 && { added: added.map(([who, role]) => `${who} (${role})`) }),
      ...(removed.length > 0 && { removed }),
    };
    this.#logger.info('access.keys', fields);
    const { cluster } = this.access.keyring;
    if (cluster.publicKey === keyring.cluster.publicKey) return;
    const isGone = !keyring.rotationPairs.some(({ publicKey }) => publicKey === cluster.publicKey);
    if (isGone) this.#logger.error('access.outdated');
    else this.#logger.warn('access.restart');
  }
}

/** What each client may, and how many keys the cluster has. */
function rolesIn({ clients, cluster, rotationPairs }: Keyring): ReadonlyMap<string, string> {
  const named = [...clients.values()].map(({ name, role }) => [name, role] as const);
  const own = [cluster, ...rotationPairs].map(
    ({ publicKey }) => [`node ${publicKey}`, 'node'] as const,
  );
  return new Map([...named, ...own]);
}
