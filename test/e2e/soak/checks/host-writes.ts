import type { KeyValue } from '../../../../lib/client/client.ts';

/** Follows the counters that the processes of a shared node increment, one call at a time. */
export class WriteCounts {
  readonly #acknowledged = new Map<string, number>();

  /** Records a reply. Returns the problem if a write was lost or repeated since the previous one. */
  record(key: string, count: number): string | null {
    const previous = this.#acknowledged.get(key) ?? 0;
    this.#acknowledged.set(key, count);
    return count === previous + 1 ? null : `an increment of ${key} from ${previous} gave ${count}`;
  }

  /** Returns the problems unless the read has every write that was acknowledged before it began. */
  async audit(
    read: () => Promise<readonly Pick<KeyValue, 'key' | 'value'>[]>,
  ): Promise<readonly string[]> {
    const expected = [...this.#acknowledged];
    const stored = new Map((await read()).map(({ key, value }) => [key, Number(value)]));
    return expected
      .filter(([key, count]) => (stored.get(key) ?? 0) < count)
      .map(([key, count]) => `${key} is ${stored.get(key)}, but ${count} was acknowledged`);
  }

  forget(key: string): void {
    this.#acknowledged.delete(key);
  }
}
