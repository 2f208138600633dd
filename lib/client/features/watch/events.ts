import { restoreValues } from '../../../protocol/client/stored-value.ts';
import { decodeEvent, type EventHeader } from '../../../protocol/events.ts';
import { ConfigError } from '../../../util/errors.ts';
import type { ItemStream } from '../../common/item-stream.ts';
import { type EventsOptions, resolveEventsOptions } from '../../common/options.ts';
import { BufferedStream } from '../feeds/buffered-stream.ts';

/** An event as docs/protocol.md#events describes it, with its topic. */
export type ClusterEvent = { readonly topic: string } & EventHeader & {
    readonly [field: string]: unknown;
  };

/** The events that the nodes publish. Unlike a watch, this stream can miss events. */
export interface EventStream extends ItemStream<ClusterEvent> {
  /** Resolves once the nodes that can be reached have received the subscription. */
  readonly ready: Promise<void>;
}

/** All topics except those that exist only to serve watches and the dashboard. */
const DEFAULT_TOPICS = ['raft.', 'cluster.', 'peer.', 'node.', 'kv.'];

type BufferedEvent = { readonly event: ClusterEvent; readonly bytes: number };

/** Buffers the events of its topics, and counts those for which it has no room. */
export class ActiveEventStream
  extends BufferedStream<ClusterEvent, BufferedEvent>
  implements EventStream
{
  readonly topics: readonly string[];
  readonly #rawValues: boolean;
  /** The notice at the end of the buffer that counts the events for which there was no room. */
  #dropped: { count: number } | null = null;

  /** @throws {ConfigError} If a topic or an option is invalid. */
  constructor(topics: string | readonly string[], options: EventsOptions, rawValues: boolean) {
    const { signal, bufferBytes } = resolveEventsOptions(options);
    const list = typeof topics === 'string' ? [topics] : topics;
    if (!Array.isArray(list) || !list.every((topic) => typeof topic === 'string'))
      throw new ConfigError(["topics must be an array of topic prefixes, such as ['raft.leader']"]);
    super('events', bufferBytes, signal);
    this.topics = list.length > 0 ? [...list] : DEFAULT_TOPICS;
    this.#rawValues = rawValues;
  }

  /** Takes an event if it matches. Each stream decodes its own copy, which the consumer may change. */
  offer(topic: string, body: Buffer): void {
    if (!this.topics.some((prefix) => topic.startsWith(prefix))) return;
    const decoded = decodeEvent(Buffer.from(topic), body);
    if (typeof decoded === 'string') return; // Ignore malformed events.
    if (!this.isFull) {
      if (this.#rawValues) restoreValues(decoded.event, body);
      this.#dropped = null;
      this.append({ event: { ...decoded.event, topic }, bytes: body.length });
    } else if (this.#dropped !== null) this.#dropped.count += 1;
    else {
      const { node, at, seq } = decoded.event;
      const notice = { topic: 'events.dropped', node, at, seq, count: 1 };
      this.#dropped = notice;
      this.append({ event: notice, bytes: 0 });
    }
  }

  protected take(): IteratorResult<ClusterEvent, undefined> | null {
    const next = this.shift();
    return next ? { done: false, value: next.event } : this.takeEnd();
  }
}
