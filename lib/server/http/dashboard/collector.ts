import { randomBytes } from 'node:crypto';
import type { ClientAuth } from '../../../client/platform/auth.ts';
import { EventSource } from '../../../client/platform/event-source.ts';
import { BACKLOG_TOPIC_PREFIX } from '../../../protocol/dashboard-events.ts';
import { type DecodedEvent, decodeEvent } from '../../../protocol/events.ts';
import type { Member, NodeId } from '../../../raft/types.ts';

/** A subscription to one node, with the private topic on which that node sends its backlog. */
type Source = { readonly endpoint: string; readonly events: EventSource; backlogTopic: string };

/** Backlogs are requested again at this interval, because PUB sockets drop messages. */
const RESYNC_INTERVAL_MS = 60_000;

/** Subscribes to the dashboard reports and events of all members. */
export class ReportCollector {
  readonly #auth: ClientAuth;
  readonly #onEvent: (event: DecodedEvent) => void;
  readonly #sources = new Map<NodeId, Source>();
  #backlogsRequestedAt = performance.now();

  constructor(auth: ClientAuth, onEvent: (event: DecodedEvent) => void) {
    this.#auth = auth;
    this.#onEvent = onEvent;
  }

  /** Updates the subscriptions to match `members`. The caller must call this periodically. */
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
        // No socket is available. The next call tries again.
      }
    }
    if (performance.now() - this.#backlogsRequestedAt > RESYNC_INTERVAL_MS) this.requestBacklogs();
  }

  /**
   * Requests each node's backlog. A node sends it on any newly subscribed backlog topic, so no
   * request message is needed.
   */
  requestBacklogs(): void {
    this.#backlogsRequestedAt = performance.now();
    for (const source of this.#sources.values()) requestBacklog(source);
  }

  #subscribe(id: NodeId, endpoint: string): void {
    const backlogTopic = createBacklogTopic();
    const events = new EventSource({
      endpoint,
      topics: ['page.report', 'page.news', backlogTopic],
      auth: this.#auth,
      // The node may not notice a brief interruption, and would not send the backlog again.
      onDisconnected: () => requestBacklog(source),
      onMessage: ([topic, body]) => {
        const decoded = topic && body ? decodeEvent(topic, body) : 'the event has no body';
        if (typeof decoded !== 'string' && decoded.event.node === id) this.#onEvent(decoded);
      },
    });
    const source = { endpoint, events, backlogTopic };
    this.#sources.set(id, source);
  }
}

function requestBacklog(source: Source): void {
  source.events.unsubscribe([source.backlogTopic]);
  source.backlogTopic = createBacklogTopic();
  source.events.subscribe([source.backlogTopic]);
}

function createBacklogTopic(): string {
  return `${BACKLOG_TOPIC_PREFIX}${randomBytes(6).toString('hex')}`;
}
