import { randomBytes } from 'node:crypto';
import type { Access } from '../../client/auth.ts';
import { EventSource } from '../../client/event-source.ts';
import { BACKLOG_TOPIC_PREFIX } from '../../protocol/dashboard-events.ts';
import { type DecodedEvent, decodeEvent } from '../../protocol/events.ts';
import type { Member, NodeId } from '../../raft/types.ts';

/** Where a node publishes, and the topic on which it tells us its past. */
type Source = { readonly endpoint: string; readonly events: EventSource; past: string };

/** PUB drops, and connections break: so often all that has happened is asked for again, in ms. */
const AGAIN_MS = 60_000;

/** Listens to what all members tell pages. */
export class Gathering {
  readonly #access: Access;
  readonly #hear: (event: DecodedEvent) => void;
  readonly #sources = new Map<NodeId, Source>();
  #askedAt = performance.now();

  constructor(access: Access, hear: (event: DecodedEvent) => void) {
    this.#access = access;
    this.#hear = hear;
  }

  /** To be called now and then. */
  follow(members: readonly Pick<Member, 'id' | 'events'>[]): void {
    const wanted = new Map(members.map(({ id, events }) => [id, events]));
    for (const [id, { endpoint, events }] of this.#sources) {
      if (wanted.get(id) === endpoint) continue;
      void events.close();
      this.#sources.delete(id);
    }
    for (const [id, endpoint] of wanted) {
      if (this.#sources.has(id)) continue;
      try {
        this.#listen(id, endpoint);
      } catch {
        // there is no socket left for it: it is tried again with the next look
      }
    }
    if (performance.now() - this.#askedAt > AGAIN_MS) this.askForPast();
  }

  /** Who is subscribed to with a topic of our own tells its past on it: that needs no request. */
  askForPast(): void {
    this.#askedAt = performance.now();
    for (const source of this.#sources.values()) {
      source.events.unsubscribe([source.past]);
      source.past = newTopic();
      source.events.subscribe([source.past]);
    }
  }

  #listen(id: NodeId, endpoint: string): void {
    const past = newTopic();
    const events = new EventSource({
      endpoint,
      topics: ['page.report', 'page.news', past],
      access: this.#access,
      heard: ([topic, body]) => {
        const decoded = topic && body ? decodeEvent(topic, body) : 'nothing';
        if (typeof decoded !== 'string' && decoded.event.node === id) this.#hear(decoded);
      },
    });
    this.#sources.set(id, { endpoint, events, past });
  }
}

function newTopic(): string {
  return `${BACKLOG_TOPIC_PREFIX}${randomBytes(6).toString('hex')}`;
}
