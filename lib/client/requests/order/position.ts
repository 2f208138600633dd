import type { KeyIndex } from './key-index.ts';
import type { NamedKeys } from './named-keys.ts';

/** What the positions that stand behind each other have in common. */
export type Line = {
  /** The number of its unfinished positions that are gets behind a write. */
  readCount: number;
  /** An estimate of the size of its values, from the writes and the logged reads so far. */
  valueBytes: number;
  /** The time at which a request in it last succeeded. */
  repliedAtMs: number;
};

/**
 * The position of one write, or of consecutive gets, among the client's calls for its keys. It ends when
 * its calls and all earlier positions have ended, so later ones need to know only their neighbors.
 */
export class Position<Request> {
  readonly named: NamedKeys;
  readonly isRead: boolean;
  /** The positions directly ahead. Those that have ended are removed when they are found. */
  readonly earlier: Position<Request>[];
  /** Null until the position has a neighbor. */
  line: Line | null = null;
  hasLater = false;
  hasEnded = false;
  /** The number of unfinished calls and requests at this position. */
  pendingCount = 0;
  /** The request that completes this position in the log. Later writes can be sent right behind it. */
  write: Request | null = null;
  /** Whether a logged read (logged-read.ts) can answer all requests at this position. */
  mayBeLogged: boolean;
  held: Set<Request> | null = null;
  /** The later positions that wait for this one to be sent or to end. */
  waiters: Set<Position<Request>> | null = null;
  /** The value of `line.repliedAtMs` when a held request last moved on. */
  releasedAfterMs = Number.NEGATIVE_INFINITY;
  readonly #countsAsRead: boolean;
  readonly #index: KeyIndex<Position<Request>>;

  constructor(index: KeyIndex<Position<Request>>, named: NamedKeys, isRead: boolean) {
    this.#index = index;
    this.named = named;
    this.isRead = isRead;
    this.mayBeLogged = isRead;
    this.earlier = index.add(this, named);
    for (const other of this.earlier) {
      other.hasLater = true;
      other.line ??= this.line ?? {
        readCount: 0,
        valueBytes: 0,
        repliedAtMs: Number.NEGATIVE_INFINITY,
      };
      this.line ??= other.line;
    }
    this.#countsAsRead = isRead && this.line !== null;
    if (this.#countsAsRead) (this.line as Line).readCount += 1;
  }

  end(): void {
    this.hasEnded = true;
    this.write = null;
    this.#index.remove(this, this.named);
    if (this.#countsAsRead) (this.line as Line).readCount -= 1;
  }
}
