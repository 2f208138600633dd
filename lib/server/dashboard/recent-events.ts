import type {
  LogEvent,
  TimelineUpdate,
  TracedMessage,
  TracedMessageKind,
} from '../../protocol/dashboard-events.ts';
import type { Envelope, Message } from '../../raft/message.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import { type LogFields, type Logger, type LogLevel, loggerOf } from '../../util/logger.ts';

const HAPPENINGS_MAX = 500;
/** Fields that are of use on the machine of the node only, and nobody else's business. */
const OF_THE_MACHINE: ReadonlySet<string> = new Set(['data', 'path']);

const LETTERS_MAX = 600;
/** Beats that are kept before an election, and after it. */
const BEATS_NEAR = 6;

/** Mail by which leaders come and go. The rest is too much to keep, and tells nothing of that. */
const OF_ELECTIONS = /^(?:PreVote|RequestVote|TimeoutNow)/;

/**
 * What a node remembers for pages that nobody has opened yet: the lines of its log, and the messages of elections. It
 * sees all mail, and does little with most.
 */
export class Chronicle {
  readonly linesByLevel = { warn: 0, error: 0 };
  readonly #happenings: LogEvent[] = [];
  readonly #letters: TracedMessage[] = [];
  /** What came since somebody took it. */
  #news: { happenings: LogEvent[]; letters: TracedMessage[] } = { happenings: [], letters: [] };
  /** No number comes twice, be the node started again. */
  #count = Date.now();
  readonly #beats: TracedMessage[] = [];
  #beatsToKeep = 0;
  #beat: { readonly round: number; readonly at: Millis } | null = null;
  /** How long each follower took to answer the newest beat, in ms. */
  readonly delays = new Map<NodeId, Millis>();

  get past(): TimelineUpdate {
    return { happenings: this.#happenings, letters: this.#letters };
  }

  takeNews(): TimelineUpdate {
    const news = this.#news;
    this.#news = { happenings: [], letters: [] };
    return news;
  }

  /** The same logger, with a memory. */
  listenTo(logger: Logger): Logger {
    return loggerOf((level, event, fields) => {
      if (level !== 'debug') this.#noteLine(level, event, fields);
      logger[level](event, fields);
    });
  }

  #noteLine(level: LogLevel, event: string, fields: LogFields): void {
    const told = Object.entries(fields).filter(([name]) => !OF_THE_MACHINE.has(name));
    if (level === 'warn' || level === 'error') this.linesByLevel[level] += 1;
    this.#count += 1;
    const happening = [this.#count, Date.now(), level, event, Object.fromEntries(told)] as const;
    this.#news.happenings.push(happening);
    this.#happenings.push(happening);
    if (this.#happenings.length > HAPPENINGS_MAX) this.#forget();
  }

  /** The oldest of what there is most of: what repeats for days must not drive out who led. */
  #forget(): void {
    const counts = new Map<string, number>();
    for (const [, , , event] of this.#happenings) counts.set(event, (counts.get(event) ?? 0) + 1);
    const [[most]] = [...counts].sort(([, a], [, b]) => b - a) as [[string, number]];
    this.#happenings.splice(
      this.#happenings.findIndex(([, , , event]) => event === most),
      1,
    );
  }

  /** At once: answers that decide nothing wait for the next turn, and that would count as their delay. */
  onMessage(from: NodeId, message: Message, now: Millis): void {
    if (message.kind === 'Heartbeat') this.#noteBeat('from', from, message);
    else if (message.kind !== 'HeartbeatReply') this.#noteMessage('from', from, message);
    else if (this.#beat?.round === message.round) this.delays.set(from, now - this.#beat.at);
  }

  onDecided({ messages, messagesAfterSync, heartbeat, state }: Output): void {
    const tell = ({ to, message }: Envelope): void => this.#noteMessage('to', to, message);
    messages.forEach(tell);
    messagesAfterSync.forEach(tell);
    if (heartbeat === null) return;
    this.#beat = { round: heartbeat.round, at: state.now };
    this.#noteBeat('to', 0, heartbeat);
  }

  #noteBeat(way: TracedMessage[1], peer: NodeId, { term, round }: Message<'Heartbeat'>): void {
    const letter: TracedMessage = [Date.now(), way, peer, 'Heartbeat', term, round];
    if (this.#beatsToKeep > 0) {
      this.#beatsToKeep -= 1;
      return this.#keep(letter);
    }
    this.#beats.push(letter);
    if (this.#beats.length > BEATS_NEAR) this.#beats.shift();
  }

  #noteMessage(way: TracedMessage[1], peer: NodeId, message: Message): void {
    if (!OF_ELECTIONS.test(message.kind)) return;
    for (const beat of this.#beats.splice(0)) this.#keep(beat);
    this.#beatsToKeep = BEATS_NEAR;
    const detail = 'granted' in message && message.granted ? 1 : 0;
    this.#keep([Date.now(), way, peer, message.kind as TracedMessageKind, message.term, detail]);
  }

  #keep(letter: TracedMessage): void {
    this.#news.letters.push(letter);
    this.#letters.push(letter);
    if (this.#letters.length > LETTERS_MAX) this.#letters.shift();
  }
}
