import { EPOCH_MS_MAX } from '../../protocol/client/queue-fields.ts';
import { WALL_TOLERANCE_MS, type WallRange } from '../../raft/log-clock.ts';
import { quorumValue } from '../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Configuration, Millis, NodeId } from '../../raft/types.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import { Timer } from '../common/timer.ts';
import type { ServiceContext } from '../context.ts';
import type { PeerTable, ReceivedReport } from './peer-table.ts';

/** A wall clock that moves by more than this against the monotonic one has been set, or the host has slept. */
export const WALL_STEP_MS = WALL_TOLERANCE_MS / 2;
/** The interval between requests doubles from the first value to the second. */
const POLL_MS = { first: 25, last: 10_000 };
/** The interval starts over beyond this while a leader waits for the clocks, because its requests wait too. */
const AWAITED_POLL_MS_MAX = 100;
/** How long clocks that disagree wait for another voter to decide, because nodes do not start together. */
const DECISION_MS = 5000;
const AHEAD_MS_MAX = 5000;
const LOG_INTERVAL_MS = 60_000;
const UNKNOWN: WallRange = { earliest: -Infinity, latest: Infinity };

type Context = Pick<ServiceContext, 'clock' | 'identity' | 'logger' | 'stateMachine'>;

/** What a leader needs to log the wall clock. */
export type WallClocks = Pick<PeerClocks, 'findOffsets' | 'readWallClock'>;

/**
 * Measures the wall clocks of the members as offsets from this node's monotonic clock. A clock was read
 * between a request and its reply, so a slow message widens its range, but cannot falsify it. Every node
 * measures, and remembers a peer that has stopped, so that a new leader can judge at once.
 */
export class PeerClocks {
  readonly #context: Context;
  readonly #peers: PeerTable;
  readonly #logger: Logger;
  readonly #timer: Timer;
  readonly #offsets = new Map<NodeId, WallRange>();
  #configuration: Configuration | null = null;
  /** This node's own offset, and when it last changed. */
  #own = { offset: Number.POSITIVE_INFINITY, since: 0 };
  /** When the clocks of a majority became known. */
  #knownAt: Millis | null = null;
  #pollMs = POLL_MS.first;

  constructor(context: Context, peers: PeerTable) {
    const { logger, clock } = context;
    this.#context = context;
    this.#peers = peers;
    this.#logger = rateLimited(logger, { by: [], intervalMs: LOG_INTERVAL_MS, now: clock.now });
    this.#timer = new Timer(clock, () => this.poll(Math.min(2 * this.#pollMs, POLL_MS.last)));
  }

  /** Even an absurd clock must give a time that the log can store. */
  readWallClock(): number {
    return Math.min(Math.max(1, Math.floor(this.#context.clock.wall())), EPOCH_MS_MAX);
  }

  /** Returns the offsets that a majority of the voters confirms, or null while that is undecided. */
  findOffsets(): WallRange | null {
    const offsets = this.#judge();
    if (offsets === null && this.#pollMs > AWAITED_POLL_MS_MAX) this.poll();
    return offsets;
  }

  #judge(): WallRange | null {
    const [offset, { clock, identity }] = [this.#readOwnOffset(), this.#context];
    if (this.#configuration === null) return null;
    const own = { earliest: offset, latest: offset };
    const of = (id: NodeId): WallRange =>
      id === identity.node ? own : (this.#offsets.get(id) ?? UNKNOWN);
    const earliest = quorumValue(this.#configuration, (id) => of(id).earliest);
    const latest = -quorumValue(this.#configuration, (id) => -of(id).latest);
    if (!Number.isFinite(earliest)) return null;
    this.#knownAt ??= clock.now();
    if (latest - earliest > WALL_TOLERANCE_MS && clock.now() - this.#knownAt < DECISION_MS)
      return null;
    return { earliest, latest };
  }

  onStatus({ configuration }: RaftStatus): void {
    this.#configuration = configuration;
    this.poll();
  }

  onReport({ from, clockRequest, clock: reply }: ReceivedReport): void {
    if (clockRequest !== undefined)
      this.#peers.send([from], {
        clock: { requestedAt: clockRequest, wallMs: this.readWallClock() },
      });
    if (reply === undefined) return;
    const [own, now] = [this.#readOwnOffset(), this.#context.clock.now()];
    const { requestedAt, wallMs } = reply;
    if (requestedAt < this.#own.since || requestedAt > now) return;
    const [earliest, latest] = [wallMs - now, wallMs + 1 - requestedAt];
    const known = this.#offsets.get(from) ?? UNKNOWN;
    if (earliest > known.earliest || latest < known.latest)
      this.#offsets.set(from, { earliest, latest });
    // The wait for a decision starts with the first majority.
    this.#judge();
    const ms = Math.round(earliest - own);
    if (ms > AHEAD_MS_MAX) this.#logger.warn('clock.differs', { peer: from, ms });
  }

  /** Asks all members for their clocks, now and again after `nextMs`. */
  poll(nextMs: Millis = POLL_MS.first): void {
    const { clock, stateMachine } = this.#context;
    this.#readOwnOffset();
    const { members, connected } = this.#peers;
    if (!stateMachine.isKeyValueDatabase || members.length === 0) return;
    const peers = members.filter((id) => connected.has(id));
    this.#peers.send(peers, { clockRequest: clock.now() });
    this.#pollMs = nextMs;
    this.#timer.start(nextMs);
  }

  stop(): void {
    this.#timer.stop();
  }

  /** After a step of this node's clock, the other clocks may have made the same one. */
  #readOwnOffset(): number {
    const [wallMs, now] = [this.readWallClock(), this.#context.clock.now()];
    if (Math.abs(wallMs - now - this.#own.offset) > WALL_STEP_MS) {
      this.#own = { offset: wallMs - now, since: now };
      this.#offsets.clear();
      this.#knownAt = null;
      this.poll();
    }
    return wallMs - now;
  }
}
