import type { Input } from '../../raft/input.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';

/** The send times of this many heartbeat rounds are kept, which covers at least a second. */
const TRACKED_ROUNDS = 256;
/** The round-trip time is the minimum of this many samples, since a busy process delays some. */
const SAMPLE_COUNT = 50;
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

/**
 * Measures round-trip times from the leader's heartbeats and their replies. Warns once, with
 * recommended settings, if the link to a voter is too slow for the election timeouts.
 */
export class SlowLinkDetector {
  readonly #context: DetectorContext;
  readonly #heartbeats = new Map<number, { readonly round: number; readonly sentAt: Millis }>();
  readonly #samples = new Map<NodeId, { readonly minMs: Millis; readonly count: number }>();
  /** The output of the latest heartbeat, or null if this node is not the leader. */
  #latestOutput: HeartbeatOutput | null = null;
  #hasWarned = false;

  constructor(context: DetectorContext) {
    this.#context = context;
  }

  /** Discards the measurements of the previous term. */
  reset(): void {
    this.#samples.clear();
    this.#latestOutput = null;
  }

  onHeartbeatSent(output: HeartbeatOutput): void {
    if (!output.heartbeat) return;
    this.#latestOutput = output;
    const { round } = output.heartbeat;
    this.#heartbeats.set(round % TRACKED_ROUNDS, { round, sentAt: this.#context.clock.now() });
  }

  onHeartbeatReply({ from, message }: Input<'Received'>): void {
    const latest = this.#latestOutput;
    if (this.#hasWarned || message.kind !== 'HeartbeatReply') return;
    if (message.term !== latest?.status.term) return;
    const heartbeat = this.#heartbeats.get(message.round % TRACKED_ROUNDS);
    // Heartbeat rounds that confirm reads may be sent directly instead of being published. Those
    // rounds are not timed.
    if (heartbeat?.round !== message.round) return;
    const previous = this.#samples.get(from);
    const roundTripMs = this.#context.clock.now() - heartbeat.sentAt;
    const minMs = Math.min(previous?.minMs ?? Number.POSITIVE_INFINITY, roundTripMs);
    const count = (previous?.count ?? 0) + 1;
    this.#samples.set(from, { minMs, count });
    if (count === SAMPLE_COUNT) this.#warnIfSlow(from, minMs, latest);
  }

  #warnIfSlow(peer: NodeId, roundTripMs: Millis, { state, status }: HeartbeatOutput): void {
    const { heartbeatMs, electionMsMin, electionMsMax } = state.settings;
    const isVoter = status.configuration.voters.includes(peer);
    if (!isVoter || roundTripMs * MIN_ROUND_TRIPS <= electionMsMin) return;
    this.#hasWarned = true;
    const roundedMs = Math.round(roundTripMs / ROUNDING_MS) * ROUNDING_MS;
    this.#context.logger.warn('link.slow', {
      peer,
      ms: Math.round(roundTripMs),
      now: [electionMsMin, electionMsMax],
      heartbeat: Math.max(heartbeatMs, roundedMs),
      election: RECOMMENDED_ROUND_TRIPS.map((count) => roundedMs * count),
    });
  }
}
