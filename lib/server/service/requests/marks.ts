import type { Reply, Request } from '../../../protocol/client/request.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';

/** A client sends about one mark a second, and asks for it within a few seconds. */
export const MARKS_KEPT = 16_384;
/** The size of the longest msgpack number. */
const MARK_BYTES_MAX = 9;

/**
 * Remembers the marks of the latest status requests. A client whose request is unanswered asks over
 * another connection whether it has arrived, to tell a slow connection from a broken one.
 */
export class Marks {
  #newer = new Set<string>();
  #older = new Set<string>();

  /** Records the `mark` of a status request, and adds the answer to its `findMark` to the reply. */
  onStatus({ args }: Pick<Request, 'args'>, reply: Reply): Reply {
    const mark = toKey(args.get('mark'));
    if (mark !== null && this.#newer.add(mark).size === MARKS_KEPT)
      [this.#older, this.#newer] = [this.#newer, new Set()];
    const sought = toKey(args.get('findMark'));
    if (sought === null) return reply;
    return { ...reply, markFound: this.#newer.has(sought) || this.#older.has(sought) };
  }
}

function toKey(mark: Raw | undefined): string | null {
  return mark && mark.bytes.length <= MARK_BYTES_MAX ? String.fromCharCode(...mark.bytes) : null;
}
