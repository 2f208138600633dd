import type { Reply, Request } from '../../protocol/client/request.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import { type ClientRoute, toRouteKey } from '../../transport/network.ts';
import type { Clock } from '../common/clock.ts';

/** A client sends about one mark a second, and asks for it within a few seconds. */
export const MARKS_KEPT = 16_384;
/** The size of the longest msgpack number. */
const MARK_BYTES_MAX = 9;
/** A shorter message is only a few packets, so it does not explain a silent connection. */
const LARGE_REPLY_BYTES = 4096;

/**
 * Remembers the marks of the latest status requests. A client whose request is unanswered asks over
 * another connection whether it has arrived, and whether a large reply may be ahead of its answer. That
 * distinguishes a slow connection from a broken one.
 */
export class Marks {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #routeByMark = new RecentMap<string>();
  readonly #largeReplyAtByRoute = new RecentMap<number>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  onSent(client: ClientRoute, bytes: number): void {
    if (bytes > LARGE_REPLY_BYTES)
      this.#largeReplyAtByRoute.set(toRouteKey(client), this.#clock.now());
  }

  /** Records the `mark` of a status request, and adds the answer to its `findMark` to the reply. */
  onStatus(client: ClientRoute, { args }: Pick<Request, 'args'>, reply: Reply): Reply {
    const mark = toKey(args.get('mark'));
    if (mark !== null) this.#routeByMark.set(mark, toRouteKey(client));
    const sought = toKey(args.get('findMark'));
    if (sought === null) return reply;
    const route = this.#routeByMark.get(sought);
    const sentAt = route === undefined ? undefined : this.#largeReplyAtByRoute.get(route);
    const age = sentAt !== undefined && { largeReplyAge: Math.floor(this.#clock.now() - sentAt) };
    return { ...reply, markFound: route !== undefined, ...age };
  }
}

/** Keeps at least the last `MARKS_KEPT` entries, and at most twice as many. */
class RecentMap<Value> {
  #newer = new Map<string, Value>();
  #older = new Map<string, Value>();

  set(key: string, value: Value): void {
    if (this.#newer.set(key, value).size === MARKS_KEPT)
      [this.#older, this.#newer] = [this.#newer, new Map()];
  }

  get(key: string): Value | undefined {
    return this.#newer.get(key) ?? this.#older.get(key);
  }
}

function toKey(mark: Raw | undefined): string | null {
  return mark && mark.bytes.length <= MARK_BYTES_MAX ? String.fromCharCode(...mark.bytes) : null;
}
