import { randomBytes } from 'node:crypto';
import type { ClientAuth } from '../../client/auth.ts';
import { EventSource } from '../../client/event-source.ts';
import { BACKLOG_TOPIC_PREFIX } from '../../protocol/dashboard-events.ts';
import { type DecodedEvent, decodeEvent } from '../../protocol/events.ts';
import type { Member, NodeId } from '../../raft/types.ts';

/** Where a node publishes, and the topic on which it tells us its past. */
type Source = { readonly endpoint: string; readonly events: EventSource; backlogTopic: string };

/** PUB drops, and connections break: so often all that has happened is asked for again, in ms. */
const RESYNC_MS = 60_000;

/** Listens to what all members tell pages. */
export class ReportCollector {
  readonly #access: ClientAuth;
  readonly #onEvent: (event: DecodedEvent) => void;
  readonly #sources = new Map<NodeId, Source>();
  #requestedAt = performance.now();

  constructor(access: ClientAuth, onEvent: (event: DecodedEvent) => void) {
    this.#access = access;
    this.#onEvent = onEvent;
  }

  /** To be called now and then. */
  setMembers(members: readonly Pick<Member, 'id' | 'events'>[]): void {
    const wanted = new Map(members.map(({ id, events }) => [id, events]));
    for (const [id, { endpoint, events }] of this.#sources) {
      if (wanted.get(id) === endpoint) continue;
      void events.close();
      this.#sources.delete(id);
    }
    for (const [id, endpoint] of wanted) {
      if (this.#sources.has(id)) continue;
      try {
        this.#subscribe(id, endpoint);
      } catch {
        // there is no socket left for it: it is tried again with the next look
      }
    }
    if (performance.now() - this.#requestedAt > RESYNC_MS) this.requestBacklogs();
  }

  /** Who is subscribed to with a topic of our own tells its past on it: that needs no request. */
  requestBacklogs(): void {
    this.#requestedAt = performance.now();
    for (const source of this.#sources.values()) {
      source.events.unsubscribe([source.backlogTopic]);
      source.backlogTopic = newTopic();
      source.events.subscribe([source.backlogTopic]);
    }
  }

  #subscribe(id: NodeId, endpoint: string): void {
    const backlogTopic = newTopic();
    const events = new EventSource({
      endpoint,
      topics: ['page.report', 'page.news', backlogTopic],
      auth: this.#access,
      onMessage: ([topic, body]) => {
        const decoded = topic && body ? decodeEvent(topic, body) : 'nothing';
        if (typeof decoded !== 'string' && decoded.event.node === id) this.#onEvent(decoded);
      },
    });
    this.#sources.set(id, { endpoint, events, backlogTopic });
  }
}

function newTopic(): string {
  return `${BACKLOG_TOPIC_PREFIX}${randomBytes(6).toString('hex')}`;
}
