import type {
  LogEvent,
  TimelineUpdate,
  TracedMessage,
  TracedMessageKind,
} from '../../protocol/dashboard-events.ts';
import type { Message } from '../../raft/message.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import { createLogger, type LogFields, type Logger, type LogLevel } from '../../util/logger.ts';

const MAX_LOG_EVENTS = 500;
/** Log fields that contain local file paths, which are not published. */
const PRIVATE_FIELDS: ReadonlySet<string> = new Set(['data', 'path']);

const MAX_MESSAGES = 600;
/** The number of heartbeats retained before an election, and again after it. */
const HEARTBEATS_AROUND_ELECTION = 6;

/** The messages of elections and leadership transfers. Others are too frequent to retain. */
const ELECTION_MESSAGES: ReadonlySet<Message['kind']> = new Set<Message['kind']>([
  'PreVote',
  'PreVoteReply',
  'RequestVote',
  'RequestVoteReply',
  'TimeoutNow',
]);

/**
 * Retains a node's recent log events and election messages, so that a dashboard opened later can
 * show them. It sees every peer message, so it must do very little for most of them.
 */
export class RecentEvents {
  readonly logCountsByLevel = { warn: 0, error: 0 };
  /** The heartbeats since the node started. A broadcast counts once. */
  readonly heartbeatCounts = { sent: 0, received: 0 };
  /** True once the node has logged that it discarded a damaged database, in either thread. */
  wasDatabaseDamaged = false;
  readonly #logEvents: LogEvent[] = [];
  readonly #messages: TracedMessage[] = [];
  /** The log events and messages since the last `drainUnpublished`. */
  readonly #unpublishedLogEvents: LogEvent[] = [];
  readonly #unpublishedMessages: TracedMessage[] = [];
  /** Starts at the current time, so that IDs stay unique across restarts. */
  #lastEventId = Date.now();
  /** The latest heartbeats, which are retained only if an election message follows. */
  readonly #recentHeartbeats: TracedMessage[] = [];
  /** How many more heartbeats to retain after the last election message. */
  #heartbeatsToKeep = 0;
  #lastHeartbeat: { readonly round: number; readonly at: Millis } | null = null;
  /** The latest heartbeat round-trip time of each follower. */
  readonly roundTripsMs = new Map<NodeId, Millis>();

  /** All retained events. */
  get backlog(): TimelineUpdate {
    return { happenings: this.#logEvents, letters: this.#messages };
  }

  drainUnpublished(): TimelineUpdate {
    const happenings = this.#unpublishedLogEvents.splice(0);
    return { happenings, letters: this.#unpublishedMessages.splice(0) };
  }

  /** Returns a logger that records events here and passes them on to `logger`. */
  wrapLogger(logger: Logger): Logger {
    return createLogger((level, event, fields) => {
      if (level !== 'debug') this.#recordLogEvent(level, event, fields);
      logger[level](event, fields);
    });
  }

  #recordLogEvent(level: LogLevel, event: string, fields: LogFields): void {
    const publicFields = Object.fromEntries(
      Object.entries(fields).filter(([name]) => !PRIVATE_FIELDS.has(name)),
    );
    if (level === 'warn' || level === 'error') this.logCountsByLevel[level] += 1;
    if (event === 'database.note' && fields['isDamaged']) this.wasDatabaseDamaged = true;
    this.#lastEventId += 1;
    const logEvent = [this.#lastEventId, Date.now(), level, event, publicFields] as const;
    this.#unpublishedLogEvents.push(logEvent);
    this.#logEvents.push(logEvent);
    if (this.#logEvents.length <= MAX_LOG_EVENTS) return;
    // Evict the oldest event of the most frequent kind, so that a warning that repeats for days
    // cannot push out the leadership events.
    const kinds = Map.groupBy(this.#logEvents, ([, , , event]) => event).values();
    const [oldest] = kinds.reduce((most, kind) => (kind.length > most.length ? kind : most));
    this.#logEvents.splice(this.#logEvents.indexOf(oldest as LogEvent), 1);
  }

  /**
   * Must be called as soon as a message arrives. Heartbeat replies may wait for the next turn, and
   * that wait must not count as round-trip time.
   */
  onMessage(from: NodeId, message: Message, now: Millis): void {
    if (message.kind === 'Heartbeat') this.#recordHeartbeat('from', from, message);
    else if (message.kind !== 'HeartbeatReply') this.#recordMessage('from', from, message);
    else if (this.#lastHeartbeat?.round === message.round)
      this.roundTripsMs.set(from, now - this.#lastHeartbeat.at);
  }

  onMessageSent(to: NodeId, message: Message): void {
    this.#recordMessage('to', to, message);
  }

  onHeartbeatSent(heartbeat: Message<'Heartbeat'>, now: Millis): void {
    this.#lastHeartbeat = { round: heartbeat.round, at: now };
    // Peer 0 marks a broadcast.
    this.#recordHeartbeat('to', 0, heartbeat);
  }

  #recordHeartbeat(
    direction: TracedMessage[1],
    peer: NodeId,
    { term, round }: Message<'Heartbeat'>,
  ): void {
    this.heartbeatCounts[direction === 'to' ? 'sent' : 'received'] += 1;
    const record: TracedMessage = [Date.now(), direction, peer, 'Heartbeat', term, round];
    if (this.#heartbeatsToKeep > 0) {
      this.#heartbeatsToKeep -= 1;
      return this.#retain(record);
    }
    this.#recentHeartbeats.push(record);
    if (this.#recentHeartbeats.length > HEARTBEATS_AROUND_ELECTION) this.#recentHeartbeats.shift();
  }

  #recordMessage(direction: TracedMessage[1], peer: NodeId, message: Message): void {
    if (!ELECTION_MESSAGES.has(message.kind)) return;
    for (const heartbeat of this.#recentHeartbeats.splice(0)) this.#retain(heartbeat);
    this.#heartbeatsToKeep = HEARTBEATS_AROUND_ELECTION;
    const detail = 'granted' in message && message.granted ? 1 : 0;
    const kind = message.kind as TracedMessageKind;
    this.#retain([Date.now(), direction, peer, kind, message.term, detail]);
  }

  #retain(record: TracedMessage): void {
    this.#unpublishedMessages.push(record);
    this.#messages.push(record);
    if (this.#messages.length > MAX_MESSAGES) this.#messages.shift();
  }
}
