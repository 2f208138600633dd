import { readAll } from '../../calls/read-all.ts';
import type { Change, KeyValue } from '../../common/operations.ts';
import type { Arguments, RequestOptions } from '../../common/request.ts';
import type { RecipeRequests } from '../leases/environment.ts';

export type Candidate = Pick<KeyValue, 'value' | 'rev' | 'created'>;

/** The candidates of an election in queue order. Applying a change takes constant time. */
export class CandidateList {
  /** The revision at which the list was read. */
  readonly at: number;
  /** A `Map` keeps insertion order, and a new key is always the youngest. */
  readonly #byKey: Map<string, Candidate>;

  /** Reads the candidates as of one revision, even if that takes several pages. */
  static async read(
    client: RecipeRequests,
    prefix: string,
    options: () => RequestOptions,
  ): Promise<CandidateList> {
    const request = (op: string, args: Arguments) => client.request(op, args, options());
    const { entries, at } = await readAll(
      { request, reportsLeases: async () => false },
      { prefix },
    );
    return new CandidateList(entries, at);
  }

  private constructor(entries: readonly KeyValue[], at: number) {
    const oldestFirst = entries.toSorted((a, b) => a.created - b.created);
    this.#byKey = new Map(oldestFirst.map((entry) => [entry.key, entry]));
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
