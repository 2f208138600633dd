/**
 * A store for Keyv 5 and 6, and so for cache-manager and the other libraries that accept one.
 *
 *     const cache = new Keyv({ store: new RaftmqStore(node.client), namespace: 'pages' });
 *
 * Nothing is evicted, so give every entry a TTL. Keyv offers `iterator` only for its own stores.
 */
export class RaftmqStore {
  /** Keyv sets this field, so each instance of Keyv needs its own store. */
  namespace;
  /** Keyv's interface requires this field. */
  opts = {};
  #client;

  constructor(client) {
    this.#client = client;
  }

  /** The encoding keeps `clear` in the namespace `a` from deleting the keys of `a/b`. */
  get #prefix() {
    return `keyv/${encodeURIComponent(this.namespace ?? '')}/`;
  }

  async get(key) {
    return (await this.#client.get(this.#prefix + key)).value;
  }

  async set(key, value, ttl) {
    // Keyv stores the deadline in the value and checks it. The TTL only frees the space.
    const ttlMs = typeof ttl === 'number' ? Math.max(1, ttl) : undefined;
    await this.#client.put(this.#prefix + key, value, { ttlMs });
    return true;
  }

  async delete(key) {
    return (await this.#client.delete(this.#prefix + key)).deleted;
  }

  async clear() {
    await this.#client.deletePrefix(this.#prefix, { atomic: false });
  }

  // Keyv 6 leaves the namespace to a store only if it has the next four methods. Otherwise `clear` fails.

  async has(key) {
    return (await this.#client.get(this.#prefix + key)).found;
  }

  async hasMany(keys) {
    return await Promise.all(keys.map((key) => this.has(key)));
  }

  async setMany(entries) {
    return await Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  /** Returns one result for all keys, as Keyv 5 requires. Keyv 6 reports it for each key. */
  async deleteMany(keys) {
    return (await Promise.all(keys.map((key) => this.delete(key)))).every(Boolean);
  }
}
