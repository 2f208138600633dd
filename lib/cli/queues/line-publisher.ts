import { type Arguments, type Client, RaftmqError } from '../../client/client.ts';
import { policyOf } from '../../client/common/error-policy.ts';
import { TXN_ITEMS_MAX } from '../../protocol/client/arguments.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { fingerprint } from '../../protocol/msgpack/fingerprint.ts';
import { plural } from '../../util/plural.ts';
import { describeLines, describeProgress, type LineSink } from '../input/forward-lines.ts';
import type { Line } from '../input/line-batches.ts';
import { warn } from '../terminal.ts';

/** The arguments of `queue.publish`, except for the values. */
export type PublishSpec = Arguments & {
  readonly queue: string;
  readonly once?: string | undefined;
};

/** Two fingerprints have 64 bits, so that no two of millions of lines are likely to share them. */
const SEEDS = [0x243f_6a88, 0x1319_8a2e];

type Published = { readonly ids: number[]; readonly added?: boolean };

export type OnPublished = (lines: readonly Line[], ids: readonly number[]) => Promise<void>;

/**
 * Publishes lines with one atomic request at a time, so that the published lines are always a prefix
 * of the input. `Queue.publish` would continue with the jobs after one that has failed.
 */
export class LinePublisher implements LineSink {
  /** The most lines that one request can hold. */
  readonly linesMax: number;
  readonly skipped = new SkippedLines();
  readonly #client: Client;
  readonly #spec: PublishSpec;
  readonly #onPublished: OnPublished;
  /** The number of lines so far with each digest. */
  readonly #counts = new Map<string, number>();
  readonly #names = new WeakMap<Line, string>();
  #lastPublished = 0;
  /** The last line of a request whose outcome is not known. */
  #lastUncertain: number | null = null;

  constructor(client: Client, spec: PublishSpec, onPublished: OnPublished) {
    this.#client = client;
    this.#spec = spec;
    this.#onPublished = onPublished;
    this.linesMax = spec.once === undefined ? JOBS_PER_OPERATION_MAX : TXN_ITEMS_MAX;
  }

  /** @throws {RaftmqError} for the first line that cannot be published. */
  async publish(lines: readonly Line[]): Promise<void> {
    const last = (lines.at(-1) as Line).number;
    let ids: readonly number[];
    try {
      this.#lastUncertain = last;
      ids = await this.#request(lines);
    } catch (reason) {
      if (!(reason instanceof RaftmqError) || reason.outcome !== 'rejected') throw reason;
      this.#lastUncertain = null;
      if (lines.length === 1 || !policyOf(reason.code).splitsBatch) throw reason;
      const half = Math.floor(lines.length / 2);
      await this.publish(lines.slice(0, half));
      return await this.publish(lines.slice(half));
    }
    [this.#lastPublished, this.#lastUncertain] = [last, null];
    await this.#onPublished(lines, ids);
  }

  /** Says which lines are in the queue, for a command that ends early. */
  describeProgress(): string {
    const progress = describeProgress('published', this.#lastPublished, this.#lastUncertain);
    const canRepeat = this.#spec.once && this.#lastUncertain !== null;
    return canRepeat
      ? `${progress}; it is safe to repeat the command with the same input`
      : progress;
  }

  /**
   * Names a line by its value, and by how many earlier lines have that value. A repeated command then
   * recognizes it wherever it is in the input.
   */
  #identify(line: Line): string {
    // A line of a rejected batch is sent again, under the same name.
    return this.#names.getOrInsertComputed(line, () => {
      const bytes = pack(line.value);
      const digest = SEEDS.map((seed) => fingerprint(bytes, seed).toString(36)).join('.');
      const count = (this.#counts.get(digest) ?? 0) + 1;
      this.#counts.set(digest, count);
      return `${digest}/${count}`;
    });
  }

  async #request(lines: readonly Line[]): Promise<readonly number[]> {
    const { once, ...common } = this.#spec;
    const send = (op: string, args: Arguments) => this.#client.request(op, args, { builtIn: true });
    if (once === undefined) {
      const values = lines.map(({ value }) => value);
      return (await send('queue.publish', { ...common, values }))['ids'] as number[];
    }
    const then = lines.map((line) => {
      const key = `${once}/${this.#identify(line)}`;
      return { op: 'queue.publish', ...common, values: [line.value], once: key };
    });
    const results = (await send('txn', { then }))['results'] as readonly Published[];
    for (const [i, { number }] of lines.entries()) {
      if (results[i]?.added === false) this.skipped.add(number);
      else this.skipped.flush();
    }
    return results.flatMap(({ ids }) => ids);
  }
}

/** Reports the lines that `publish --once` has skipped, with one message for consecutive lines. */
class SkippedLines {
  #first = 0;
  #last = 0;
  /** Blank lines have numbers too, so the range can be longer than this. */
  #count = 0;

  add(number: number): void {
    if (this.#count === 0) this.#first = number;
    this.#last = number;
    this.#count += 1;
  }

  flush(): void {
    if (this.#count === 0) return;
    warn(
      `raftmq: skipped ${plural(this.#count, 'line')} (${describeLines(this.#first, this.#last)}), ` +
        'which an earlier command with this --once key has published',
    );
    this.#count = 0;
  }
}
