import type { Change, ChangesResult, KeyValue, RangeResult } from '../operations.ts';
import type { RequestOptions } from '../request.ts';
import type { QueueClient } from './queue-client.ts';

export type Candidate = Pick<KeyValue, 'value' | 'rev' | 'created'>;

/** The candidates of an election in queue order. Applying a change takes constant time. */
export class CandidateList {
  /** The revision at which the list was read. */
  at: number;
  /** A `Map` keeps insertion order, and a new key is always the youngest. */
  readonly #byKey: Map<string, Candidate>;

  /** Reads the candidates as of one revision, even if that takes several pages. */
  static async read(
    client: QueueClient,
    prefix: string,
    options: RequestOptions,
  ): Promise<CandidateList> {
    const first = (await client.request('range', { prefix }, options)) as RangeResult;
    const entries = [...first.entries];
    for (let page = first; page.more; entries.push(...page.entries)) {
      const from = `${entries.at(-1)?.key}\0`;
      page = (await client.request('range', { prefix, from }, options)) as RangeResult;
    }
    const list = new CandidateList(entries, first.at);
    // Later pages may reflect later revisions, so replay the changes since the first.
    for (let isBehind = first.more; isBehind; ) {
      const args = { prefix, since: list.at };
      const { changes, at, more } = (await client.request(
        'changes',
        args,
        options,
      )) as ChangesResult;
      for (const change of changes) list.apply(change);
      list.at = more ? (changes.at(-1)?.rev ?? list.at) : at;
      isBehind = more;
    }
    return list;
  }

  private constructor(entries: readonly KeyValue[], at: number) {
    const existing = entries.filter(({ created }) => created <= at);
    existing.sort((a, b) => a.created - b.created);
    this.#byKey = new Map(existing.map((entry) => [entry.key, entry]));
    this.at = at;
  }

  get leader(): Candidate | null {
    return this.#byKey.values().next().value ?? null;
  }

  apply({ key, value, rev, deleted }: Change): void {
    if (deleted) this.#byKey.delete(key);
    else this.#byKey.set(key, { value, rev, created: this.#byKey.get(key)?.created ?? rev });
  }
}
