import type { Input } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

/** The send times of this many heartbeat rounds are kept, which covers at least a second. */
const TRACKED_ROUNDS = 256;
/** The round-trip time is the minimum of at least this many samples, since a busy process delays some. */
const SAMPLE_COUNT = 50;
/** The samples span at least this time, so that one pause of a peer cannot delay them all. */
const WINDOW_MS = 2500;
/** A heartbeat may have to wait behind this much data. */
const QUEUED_BYTES_MIN = 16 << 10;
/**
 * The election timeout must last at least this many round trips. An election takes two round trips
 * and two fsyncs, and it should finish before the next candidate starts.
 */
const MIN_ROUND_TRIPS = 6;
/** The recommended election timeout range, in round trips (docs/deployment.md, "Slow links"). */
const RECOMMENDED_ROUND_TRIPS = [10, 20] as const;
/** Recommended settings are rounded to a multiple of this. */
const ROUNDING_MS = 10;

type HeartbeatOutput = Pick<Output, 'heartbeat' | 'status' | 'state'>;
type DetectorContext = Pick<RaftContext, 'logger' | 'clock'>;

type Heartbeat = { readonly round: number; readonly sentAt: Millis; readonly isQueued: boolean };
/** Consecutive samples of one link, of which `queued` were taken behind entries. */
type Window = { readonly startedAt: Millis; count: number; queued: number; minMs: Millis };

/**
 * Keeps measuring round-trip times from the leader's heartbeats and their replies, and warns if the
 * link to a voter is too slow for the election timeouts. A long link needs longer timeouts, whereas a
 * full one needs less data in flight. Each warning is repeated only if the time has doubled.
 */
export class SlowLinkDetector {
  readonly #context: DetectorContext;
  readonly #heartbeats = new Map<number, Heartbeat>();
  readonly #windows = new Map<NodeId, Window>();
  readonly #warnedMs = { latency: 0, congested: 0 };
  /** The output of the latest heartbeat, or null if this node is not the leader. */
  #latestOutput: HeartbeatOutput | null = null;
  /** If no further heartbeat is sent by then, this node is blocked, and reads the replies late. */
  #overdueAt: Millis = 0;

  constructor(context: DetectorContext) {
    this.#context = context;
  }

  /** Discards the measurements of the previous term. */
  reset(): void {
    this.#windows.clear();
    this.#latestOutput = null;
  }

  onHeartbeatSent(output: HeartbeatOutput): void {
    if (!output.heartbeat) return;
    const sentAt = this.#context.clock.now();
    if (sentAt > this.#overdueAt) this.#heartbeats.clear();
    this.#overdueAt = sentAt + 2 * output.state.settings.heartbeatMs;
    this.#latestOutput = output;
    const { round } = output.heartbeat;
    this.#heartbeats.set(round % TRACKED_ROUNDS, { round, sentAt, isQueued: hasQueue(output) });
  }

  onHeartbeatReply({ from, message }: Input<'Received'>): void {
    const latest = this.#latestOutput;
    if (message.kind !== 'HeartbeatReply' || message.term !== latest?.status.term) return;
    const heartbeat = this.#heartbeats.get(message.round % TRACKED_ROUNDS);
    // Heartbeat rounds that confirm reads may be sent directly instead of being published. Those
    // rounds are not timed.
    if (heartbeat?.round !== message.round) return;
    const now = this.#context.clock.now();
    if (now > this.#overdueAt) return;
    const ms = now - heartbeat.sentAt;
    const window = this.#windows.getOrInsertComputed(from, () => ({
      startedAt: now,
      count: 0,
      queued: 0,
      minMs: ms,
    }));
    window.minMs = Math.min(window.minMs, ms);
    if (heartbeat.isQueued) window.queued += 1;
    window.count += 1;
    if (window.count < SAMPLE_COUNT || now - window.startedAt < WINDOW_MS) return;
    this.#windows.delete(from);
    this.#warnIfSlow(from, window, latest);
  }

  #warnIfSlow(
    peer: NodeId,
    { minMs, count, queued }: Window,
    { state, status }: HeartbeatOutput,
  ): void {
    const { heartbeatMs, electionMsMin, electionMsMax } = state.settings;
    const isVoter = status.configuration.voters.includes(peer);
    const isQueued = queued > count / 2;
    const why = isQueued ? 'congested' : 'latency';
    // A queue drains once its leader is gone, so it does not slow down an election. It only has to
    // let the heartbeats through.
    const limitMs = isQueued ? electionMsMin : electionMsMin / MIN_ROUND_TRIPS;
    if (!isVoter || minMs <= Math.max(limitMs, 2 * this.#warnedMs[why])) return;
    this.#warnedMs[why] = minMs;
    const roundedMs = Math.round(minMs / ROUNDING_MS) * ROUNDING_MS;
    const now = [electionMsMin, electionMsMax];
    this.#context.logger.warn('link.slow', {
      peer,
      why,
      ms: Math.round(minMs),
      now,
      heartbeat: isQueued ? heartbeatMs : Math.max(heartbeatMs, roundedMs),
      election: isQueued ? now : RECOMMENDED_ROUND_TRIPS.map((trips) => roundedMs * trips),
    });
  }
}

/** The followers share the leader's uplink, so the entries for any of them can delay a heartbeat. */
function hasQueue({ state: { role } }: HeartbeatOutput): boolean {
  if (role.name !== 'leader') return false;
  return role.progress.values().some(({ bytesInTransit }) => bytesInTransit >= QUEUED_BYTES_MIN);
}
