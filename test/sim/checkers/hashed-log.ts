import { type Entry, payloadOf } from '../../../lib/raft/log/entry.ts';
import type {
  Configuration,
  ConfigurationAt,
  HardState,
  Index,
  NodeId,
} from '../../../lib/raft/types.ts';

/** A log with a running hash, so that two prefixes can be compared in constant time. */
export class HashedLog {
  readonly entries: Entry[] = [];
  readonly #hashes: number[] = [0];
  /** The configurations in log order. The initial one has index 0. */
  readonly configurations: ConfigurationAt[];

  constructor(initialConfiguration: Configuration, entries: readonly Entry[] = []) {
    this.configurations = [{ index: 0, configuration: initialConfiguration }];
    this.put(entries);
  }

  get last(): Index {
    return this.entries.length;
  }

  /** Appends entries, first truncating the log at the index of the first one. */
  put(entries: readonly Entry[]): void {
    const [first] = entries;
    if (!first) return;
    if (first.index > this.last + 1)
      throw new Error(`the log has a gap before entry ${first.index}`);
    this.entries.length = first.index - 1;
    this.#hashes.length = first.index;
    while (this.latestConfiguration.index >= first.index) this.configurations.pop();
    for (const entry of entries) {
      this.#hashes.push(hash(this.#hashes.at(-1) as number, entry));
      this.entries.push(entry);
      if (entry.kind === 'config') this.#addConfiguration(entry);
    }
  }

  #addConfiguration(entry: Entry): void {
    const configuration = JSON.parse(Buffer.from(payloadOf(entry)).toString()) as Configuration;
    this.configurations.push({ index: entry.index, configuration });
  }

  get latestConfiguration(): ConfigurationAt {
    return this.configurations.at(-1) as ConfigurationAt;
  }

  /** Returns the configuration in effect at `index`, followed by all later ones. */
  configurationsSince(index: Index): readonly ConfigurationAt[] {
    return this.configurations.slice(
      this.configurations.findLastIndex((item) => item.index <= index),
    );
  }

  hashAt(index: Index): number | null {
    return this.#hashes[index] ?? null;
  }

  termAt(index: Index): number {
    return this.entries[index - 1]?.term ?? 0;
  }

  upTo(index: Index): HashedLog {
    const [first] = this.configurations as [ConfigurationAt];
    return new HashedLog(first.configuration, this.entries.slice(0, index));
  }
}

/** Extends the running hash. The record's own checksum, at offset 4, represents its bytes. */
function hash(before: number, { index, term, record }: Entry): number {
  const byte = (at: number): number => record[at] as number;
  const sum = byte(4) | (byte(5) << 8) | (byte(6) << 16) | (byte(7) << 24);
  return mix(mix(mix(before, sum), term), index) >>> 0;
}

function mix(before: number, value: number): number {
  const hash = Math.imul(before ^ value, 0x9e3779b1);
  return hash ^ (hash >>> 15);
}

/** The log and durable state of a node, as tracked by the checkers. */
export type ObservedNode = {
  readonly id: NodeId;
  /** The log as the core sees it, including entries that are not durable yet. */
  readonly log: HashedLog;
  readonly disk: DurableState;
};

/** The state that was reported as durable, and must therefore survive any crash. */
export type DurableState = { readonly hard: HardState; readonly log: HashedLog };
