import { type Client, type ClientOptions, connect } from '../../client/client.ts';
import { RaftmqError } from '../../client/error.ts';
import type {
  KeyDetails,
  KeyListing,
  KeyQuery,
  KeyVersion,
} from '../../protocol/dashboard-events.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';

const KEYS_MAX = 50;
/** Characters of a value in a list, and of one that is looked at. */
const GLANCE_MAX = 200;
const VALUE_MAX = 100_000;
/** Versions of a key that are shown, and messages in which they are looked for. */
const VERSIONS_MAX = 100;
const PAGES_MAX = 20;
/** Keys whose versions are remembered: as many as there may be pages. */
const CHOSEN_MAX = 24;
/** As this node has it now: a page shows that too while there is no leader. */
const HERE = { read: 'stale', timeoutMs: 2000 } as const;

/** At the client port of its own node: the database may be in another thread, or of another kind. */
export class KeyReader {
  readonly #client: Client;
  /** Versions of keys that were looked at, and up to which rev these are all. */
  readonly #known = new Map<
    string,
    { readonly versions: readonly KeyVersion[]; readonly upTo: number }
  >();

  constructor(options: ClientOptions) {
    this.#client = connect({ ...options, follow: false, session: false });
  }

  async look({ prefix, key }: KeyQuery): Promise<KeyListing> {
    try {
      const { entries, more } = await this.#client.prefix(prefix, { ...HERE, limit: KEYS_MAX });
      const keys = entries.map(
        ({ key, value, rev }) => [key, rev, cut(value, GLANCE_MAX)] as const,
      );
      if (key === null) return { prefix, keys, more, chosen: null, versions: [] };
      const [chosen, versions] = await Promise.all([this.#see(key), this.#versions(key)]);
      return { prefix, keys, more, chosen, versions };
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      return { problem: reason.message };
    }
  }

  async #see(key: string): Promise<KeyDetails> {
    const now = await this.#client.get(key, HERE);
    if (!now.found) return { key, found: false };
    const { value, rev, created, version } = now;
    return { key, found: true, value: cut(value, VALUE_MAX), rev, created, version };
  }

  /** As far back as changes are kept. */
  async #versions(key: string): Promise<readonly KeyVersion[]> {
    let { versions, upTo } = this.#known.get(key) ?? { versions: [], upTo: 0 };
    for (let page = 0, more = true; more && page < PAGES_MAX; page += 1) {
      const next = await this.#changes(key, upTo);
      const changes = next.changes.filter((change) => change.key === key);
      const fresh = changes.map((change): KeyVersion => {
        return [change.rev, 'value' in change ? cut(change.value, GLANCE_MAX) : null];
      });
      versions = [...versions, ...fresh].slice(-VERSIONS_MAX);
      more = next.more;
      upTo = more ? (next.changes.at(-1)?.rev ?? upTo) : next.at;
    }
    if (this.#known.size >= CHOSEN_MAX) this.#known.clear();
    this.#known.set(key, { versions, upTo });
    return versions;
  }

  async #changes(key: string, since: number) {
    try {
      return await this.#client.changes(since, { ...HERE, prefix: key });
    } catch (reason) {
      const oldest = reason instanceof RaftmqError ? reason.reply.oldest : undefined;
      if (oldest === undefined) throw reason;
      return await this.#client.changes(oldest, { ...HERE, prefix: key });
    }
  }

  async close(): Promise<void> {
    await this.#client.close();
  }
}

function cut(value: unknown, charactersMax: number): string {
  const text = toText(value);
  if (text.length <= charactersMax) return text;
  return `${text.slice(0, charactersMax)}… (${text.length} characters)`;
}
