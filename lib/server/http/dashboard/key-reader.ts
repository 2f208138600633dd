import { LRUCache } from 'lru-cache';
import type { Change, Client } from '../../../client/client.ts';
import { RaftmqError } from '../../../client/common/error.ts';
import type { KeyDetails, KeyListing, KeyVersion } from '../../../protocol/dashboard-events.ts';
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
  readonly #versionCache = new LRUCache<string, { versions: KeyVersion[]; upTo: number }>({
    max: MAX_CACHED_KEYS,
  });

  constructor(client: Client) {
    this.#client = client;
  }

  /** Lists the keys with a `prefix`, the versions of one `key`, and its whole value at a `rev`. */
  async query(params: URLSearchParams): Promise<KeyListing> {
    const [prefix, key] = [params.get('prefix') ?? '', params.get('key')];
    const rev = Number(params.get('rev'));
    try {
      const { entries, more } = await this.#client.prefix(prefix, {
        ...LOCAL_READ,
        limit: MAX_KEYS,
      });
      const keys = entries.map(
        ({ key, value, rev }) => [key, rev, formatPreview(value, MAX_PREVIEW_LENGTH)] as const,
      );
      if (key === null) return { prefix, keys, more, chosen: null, versions: [] };
      // The versions are read last, so that they include all before the current one.
      const chosen = await this.#readKey(key);
      const opened = rev ? await this.#readVersion(key, rev) : undefined;
      return { prefix, keys, more, chosen, opened, ...(await this.#readVersions(key)) };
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

  async #readVersion(key: string, rev: number): Promise<KeyVersion | undefined> {
    const { changes } = await this.#readChanges(key, rev - 1);
    const change = changes.findLast((it) => it.key === key && it.rev === rev);
    return change && toVersion(change, MAX_VALUE_LENGTH);
  }

  /** Searches the change log for the versions of a key, from where the last search has ended. */
  async #readVersions(key: string): Promise<{ versions: KeyVersion[]; isSearching: boolean }> {
    let { versions, upTo } = this.#versionCache.get(key) ?? { versions: [], upTo: 0 };
    let isSearching = true;
    for (let page = 0; isSearching && page < MAX_CHANGE_PAGES; page += 1) {
      const { changes, more, at, hasGap } = await this.#readChanges(key, upTo);
      const found = changes.filter((it) => it.key === key).slice(-MAX_VERSIONS);
      const added = found.map((change) => toVersion(change, MAX_PREVIEW_LENGTH));
      versions = [...(hasGap ? [] : versions), ...added].slice(-MAX_VERSIONS);
      [isSearching, upTo] = [more, more ? (changes.at(-1)?.rev ?? upTo) : at];
    }
    this.#versionCache.set(key, { versions, upTo });
    return { versions, isSearching };
  }

  async #readChanges(key: string, since: number) {
    const options = { ...LOCAL_READ, prefix: key, limit: PAGE_CHANGES };
    try {
      return { ...(await this.#client.changes(since, options)), hasGap: false };
    } catch (error) {
      const oldest = error instanceof RaftmqError ? error.reply.oldest : undefined;
      if (oldest === undefined) throw error;
      return { ...(await this.#client.changes(oldest, options)), hasGap: true };
    }
  }
}

function toVersion(change: Change, maxLength: number): KeyVersion {
  return [change.rev, 'value' in change ? formatPreview(change.value, maxLength) : null];
}
