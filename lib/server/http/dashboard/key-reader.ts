import { LRUCache } from 'lru-cache';
import type { Client } from '../../../client/client.ts';
import { RaftmqError } from '../../../client/common/error.ts';
import type {
  KeyDetails,
  KeyListing,
  KeyQuery,
  KeyVersion,
} from '../../../protocol/dashboard-events.ts';
import { formatPreview } from './preview.ts';

const MAX_KEYS = 50;
/** The number of characters shown for a value in a list. */
const MAX_PREVIEW_LENGTH = 200;
/** The number of characters shown for the selected value. */
const MAX_VALUE_LENGTH = 100_000;
/** The maximum number of versions shown for a key. */
const MAX_VERSIONS = 100;
/** The maximum number of pages of changes that one query reads to find those versions. */
const MAX_CHANGE_PAGES = 20;
const PAGE_CHANGES = 1000;
/** The number of keys whose versions are cached: one for each browser that can be connected. */
const MAX_CACHED_KEYS = 24;
/** Stale reads let the dashboard show keys even when there is no leader. */
const LOCAL_READ = { read: 'stale', timeoutMs: 2000 } as const;

/**
 * Reads keys for the dashboard. It uses the local node's client port, because the state machine may
 * run on another thread or be a custom one.
 */
export class KeyReader {
  readonly #client: Client;
  /** The versions of recently selected keys, each complete up to the revision `upTo`. */
  readonly #versionCache = new LRUCache<
    string,
    { readonly versions: readonly KeyVersion[]; readonly upTo: number }
  >({ max: MAX_CACHED_KEYS });

  constructor(client: Client) {
    this.#client = client;
  }

  async query({ prefix, key }: KeyQuery): Promise<KeyListing> {
    try {
      const { entries, more } = await this.#client.prefix(prefix, {
        ...LOCAL_READ,
        limit: MAX_KEYS,
      });
      const keys = entries.map(
        ({ key, value, rev }) => [key, rev, formatPreview(value, MAX_PREVIEW_LENGTH)] as const,
      );
      if (key === null) return { prefix, keys, more, chosen: null, versions: [] };
      const [chosen, versions] = await Promise.all([this.#readKey(key), this.#readVersions(key)]);
      return { prefix, keys, more, chosen, versions };
    } catch (error) {
      if (!(error instanceof RaftmqError)) throw error;
      if (error.code === 'UNKNOWN_OP')
        return { problem: 'This cluster runs a custom state machine, which has no keys.' };
      return { problem: error.message };
    }
  }

  async #readKey(key: string): Promise<KeyDetails> {
    const result = await this.#client.get(key, LOCAL_READ);
    if (!result.found) return { key, found: false };
    const { rev, created, version } = result;
    const value = formatPreview(result.value, MAX_VALUE_LENGTH);
    return { key, found: true, value, rev, created, version };
  }

  /** Returns the versions of a key, as far back as the change log retains them. */
  async #readVersions(key: string): Promise<readonly KeyVersion[]> {
    let { versions, upTo } = this.#versionCache.get(key) ?? { versions: [], upTo: 0 };
    for (let page = 0, more = true; more && page < MAX_CHANGE_PAGES; page += 1) {
      const next = await this.#readChanges(key, upTo);
      for (const change of next.changes.filter((it) => it.key === key)) {
        const preview = 'value' in change ? formatPreview(change.value, MAX_PREVIEW_LENGTH) : null;
        versions = [...versions.slice(1 - MAX_VERSIONS), [change.rev, preview]];
      }
      more = next.more;
      upTo = more ? (next.changes.at(-1)?.rev ?? upTo) : next.at;
    }
    this.#versionCache.set(key, { versions, upTo });
    return versions;
  }

  async #readChanges(key: string, since: number) {
    const options = { ...LOCAL_READ, prefix: key, limit: PAGE_CHANGES };
    try {
      return await this.#client.changes(since, options);
    } catch (error) {
      const oldest = error instanceof RaftmqError ? error.reply.oldest : undefined;
      if (oldest === undefined) throw error;
      return await this.#client.changes(oldest, options);
    }
  }
}
