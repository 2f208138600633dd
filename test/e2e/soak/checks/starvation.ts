/** Without faults, a client starves if its steps keep failing for this long. */
const STARVATION_MS = 20_000;

/** Finds the clients that make no progress. A saturated computer explains a late reply, but not that. */
export class Starvation {
  /** The number of failed steps of each workload. */
  readonly failures = new Map<string, number>();
  /** For each client, the start of the first step that has failed since its last success. */
  readonly #failingSince = new Map<object, number>();

  onSuccess(client: object): void {
    this.#failingSince.delete(client);
  }

  /** Returns what is wrong after a step that ran from `startedAt` to `now` has failed, or null. */
  onFailure(client: { readonly name: string }, startedAt: number, now: number): string | null {
    const since = this.#failingSince.get(client) ?? startedAt;
    this.#failingSince.set(client, since);
    this.failures.set(client.name, (this.failures.get(client.name) ?? 0) + 1);
    if (now - since < STARVATION_MS) return null;
    return `a client of "${client.name}" completed no step in ${Math.round((now - since) / 1000)} s`;
  }
}
