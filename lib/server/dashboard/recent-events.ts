import type {
  LogEvent,
  TimelineUpdate,
  TracedMessage,
  TracedMessageKind,
} from '../../protocol/dashboard-events.ts';
import type { Envelope, Message } from '../../raft/message.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import { createLogger, type LogFields, type Logger, type LogLevel } from '../../util/logger.ts';

const MAX_LOG_EVENTS = 500;
/** Fields that are of use on the machine of the node only, and nobody else's business. */
const PRIVATE_FIELDS: ReadonlySet<string> = new Set(['data', 'path']);

const MAX_MESSAGES = 600;
/** Beats that are kept before an election, and after it. */
const HEARTBEATS_AROUND_ELECTION = 6;

/** Mail by which leaders come and go. The rest is too much to keep, and tells nothing of that. */
const ELECTION_MESSAGE = /^(?:PreVote|RequestVote|TimeoutNow)/;

/**
 * What a node remembers for pages that nobody has opened yet: the lines of its log, and the messages of elections. It
 * sees all mail, and does little with most.
 */
export class RecentEvents {
  readonly logCountsByLevel = { warn: 0, error: 0 };
  readonly #logEvents: LogEvent[] = [];
  readonly #messages: TracedMessage[] = [];
  /** What came since somebody took it. */
  #unpublished: { happenings: LogEvent[]; letters: TracedMessage[] } = {
    happenings: [],
    letters: [],
  };
  /** No number comes twice, be the node started again. */
  #lastEventId = Date.now();
  readonly #recentHeartbeats: TracedMessage[] = [];
  #heartbeatsToKeep = 0;
  #lastHeartbeat: { readonly round: number; readonly at: Millis } | null = null;
  /** How long each follower took to answer the newest beat, in ms. */
  readonly delays = new Map<NodeId, Millis>();

  get backlog(): TimelineUpdate {
    return { happenings: this.#logEvents, letters: this.#messages };
  }

  drainUnpublished(): TimelineUpdate {
    const events = this.#unpublished;
    this.#unpublished = { happenings: [], letters: [] };
    return events;
  }

  /** The same logger, with a memory. */
  wrapLogger(logger: Logger): Logger {
    return createLogger((level, event, fields) => {
      if (level !== 'debug') this.#recordLogEvent(level, event, fields);
      logger[level](event, fields);
    });
  }

  #recordLogEvent(level: LogLevel, event: string, fields: LogFields): void {
    const publicFields = Object.entries(fields).filter(([name]) => !PRIVATE_FIELDS.has(name));
    if (level === 'warn' || level === 'error') this.logCountsByLevel[level] += 1;
    this.#lastEventId += 1;
    const logEvent = [
      this.#lastEventId,
      Date.now(),
      level,
      event,
      Object.fromEntries(publicFields),
    ] as const;
    this.#unpublished.happenings.push(logEvent);
    this.#logEvents.push(logEvent);
    if (this.#logEvents.length > MAX_LOG_EVENTS) this.#evictLogEvent();
  }

  /** The oldest of what there is most of: what repeats for days must not drive out who led. */
  #evictLogEvent(): void {
    const counts = new Map<string, number>();
    for (const [, , , event] of this.#logEvents) counts.set(event, (counts.get(event) ?? 0) + 1);
    const [[mostFrequent]] = [...counts].sort(([, a], [, b]) => b - a) as [[string, number]];
    this.#logEvents.splice(
      this.#logEvents.findIndex(([, , , event]) => event === mostFrequent),
      1,
    );
  }

  /** At once: answers that decide nothing wait for the next turn, and that would count as their delay. */
  onMessage(from: NodeId, message: Message, now: Millis): void {
    if (message.kind === 'Heartbeat') this.#recordHeartbeat('from', from, message);
    else if (message.kind !== 'HeartbeatReply') this.#recordMessage('from', from, message);
    else if (this.#lastHeartbeat?.round === message.round)
      this.delays.set(from, now - this.#lastHeartbeat.at);
  }

  onDecided({ messages, messagesAfterSync, heartbeat, state }: Output): void {
    const record = ({ to, message }: Envelope): void => this.#recordMessage('to', to, message);
    messages.forEach(record);
    messagesAfterSync.forEach(record);
    if (heartbeat === null) return;
    this.#lastHeartbeat = { round: heartbeat.round, at: state.now };
    this.#recordHeartbeat('to', 0, heartbeat);
  }

  #recordHeartbeat(
    direction: TracedMessage[1],
    peer: NodeId,
    { term, round }: Message<'Heartbeat'>,
  ): void {
    const record: TracedMessage = [Date.now(), direction, peer, 'Heartbeat', term, round];
    if (this.#heartbeatsToKeep > 0) {
      this.#heartbeatsToKeep -= 1;
      return this.#retain(record);
    }
    this.#recentHeartbeats.push(record);
    if (this.#recentHeartbeats.length > HEARTBEATS_AROUND_ELECTION) this.#recentHeartbeats.shift();
  }

  #recordMessage(direction: TracedMessage[1], peer: NodeId, message: Message): void {
    if (!ELECTION_MESSAGE.test(message.kind)) return;
    for (const heartbeat of this.#recentHeartbeats.splice(0)) this.#retain(heartbeat);
    this.#heartbeatsToKeep = HEARTBEATS_AROUND_ELECTION;
    const detail = 'granted' in message && message.granted ? 1 : 0;
    this.#retain([
      Date.now(),
      direction,
      peer,
      message.kind as TracedMessageKind,
      message.term,
      detail,
    ]);
  }

  #retain(record: TracedMessage): void {
    this.#unpublished.letters.push(record);
    this.#messages.push(record);
    if (this.#messages.length > MAX_MESSAGES) this.#messages.shift();
  }
}
