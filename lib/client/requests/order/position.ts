import { Gets } from './gets.ts';
import type { KeyIndex } from './key-index.ts';
import { CallLine } from './line.ts';
import type { NamedKeys } from './named-keys.ts';

/**
 * The position of one call, or of consecutive gets or publishes, among the client's calls for its keys and queues.
 * It ends when its calls and all earlier positions have ended, so later ones need to know only their neighbors.
 */
export class OrderPosition<Request> {
  readonly named: NamedKeys;
  readonly isRead: boolean;
  /** The positions directly ahead. Those that have ended are removed when they are found. */
  readonly earlier: OrderPosition<Request>[];
  /** Null until the position has a neighbor. */
  line: CallLine | null = null;
  /** The length of the longest chain of positions in its line that ends here. */
  depth = 1;
  hasLater = false;
  /** Whether a later request has been queued behind `write`, and so may take effect before its reply comes. */
  isFollowed = false;
  hasEnded = false;
  /** The number of unfinished calls and requests at this position. */
  pendingCount = 0;
  /**
   * The request that completes this position in the log: a write, or the logged read of its gets. Later
   * writes can be sent right behind it.
   */
  write: Request | null = null;
  /** The unfinished gets, or null if no logged read (logged-read.ts) can answer them all. */
  gets: Gets<Request> | null;
  held: Set<Request> | null = null;
  /** The later positions that wait for this one to be sent or to end. */
  waiters: Set<OrderPosition<Request>> | null = null;
  /** The value of `line.repliedAtMs` when a held request last moved on. */
  releasedAfterMs = Number.NEGATIVE_INFINITY;
  /** Resolves when the position ends. It exists only if a caller waits for that. */
  ended: { readonly promise: Promise<void>; resolve(): void } | null = null;
  readonly #index: KeyIndex<OrderPosition<Request>>;

  constructor(index: KeyIndex<OrderPosition<Request>>, named: NamedKeys, isRead: boolean) {
    this.#index = index;
    this.named = named;
    this.isRead = isRead;
    this.gets = isRead ? new Gets() : null;
    this.earlier = index.add(this, named);
    for (const other of this.earlier) {
      other.hasLater = true;
      other.line ??= this.line ?? new CallLine();
      this.line ??= other.line;
      if (other.line === this.line) this.depth = Math.max(this.depth, other.depth + 1);
    }
  }

  get isQueueRead(): boolean {
    return typeof this.named !== 'string' && this.named.isQueueRead;
  }

  end(): void {
    this.hasEnded = true;
    this.write = null;
    this.line?.onEnded(this.depth);
    this.#index.remove(this, this.named);
    this.ended?.resolve();
  }
}
