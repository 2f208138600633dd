import type { Millis } from '../../raft/types.ts';
import type { Intake } from '../admission/intake-queue.ts';
import type { Clock } from '../common/clock.ts';
import { Timer } from '../common/timer.ts';
import type { RequestHandler } from './request-handler.ts';

/** The interval at which request deadlines are checked. */
const DEADLINE_CHECK_INTERVAL_MS = 50;
/** During a shutdown, the node waits this long for pending requests to finish. */
const DRAIN_TIMEOUT_MS = 2000;
/**
 * After draining, the node waits up to this long for its clients to leave. A request that is in
 * transit when the socket closes has an unknown outcome. The clients of a sole member have
 * nowhere to go, so it does not wait.
 */
const QUIET_TIMEOUT_MS = 250;

/** Gives the request handler its timer, and drains it during a graceful shutdown. */
export class RequestService {
  readonly #handler: RequestHandler;
  readonly #clock: Clock;
  readonly #timer: Timer;
  readonly #onDrained: () => void;
  #shutdownAt: Millis = Number.POSITIVE_INFINITY;
  #drainedAt: Millis = Number.POSITIVE_INFINITY;
  /** True if no client message has arrived since the last tick or the start of the shutdown. */
  #isQuiet = true;
  /** True once a graceful shutdown has ended the service. It then only rejects requests. */
  hasDrained = false;

  /** @param onDrained called when a shutdown has been requested and no request is pending. */
  constructor(handler: RequestHandler, clock: Clock, onDrained: () => void) {
    this.#handler = handler;
    this.#clock = clock;
    this.#onDrained = onDrained;
    this.#timer = new Timer(clock, () => this.#tick());
  }

  onIntake({ burst, rejected }: Intake): void {
    if (this.hasDrained) return this.#handler.rejectAfterStop([...burst, ...rejected]);
    this.#isQuiet = false;
    if (rejected.length > 0) this.#handler.rejectClientMessages(rejected);
    if (burst.length > 0) this.#handler.onClientMessages(burst);
  }

  onShutdown(): void {
    this.#handler.close();
    this.#shutdownAt = this.#clock.now();
    this.#isQuiet = true;
  }

  /**
   * Sends the replies that an event has produced; call it after each one. The timer runs only while
   * requests are waiting or during a shutdown, to save idle CPU time.
   */
  flush(): void {
    const handler = this.#handler;
    handler.flush();
    if (this.#timer.isPending || this.hasDrained) return;
    const isShuttingDown = this.#shutdownAt < Number.POSITIVE_INFINITY;
    if (!handler.isIdle || handler.hasBacklog || isShuttingDown) {
      this.#timer.start(DEADLINE_CHECK_INTERVAL_MS);
    }
  }

  stop(): void {
    this.#timer.stop();
    this.#handler.stop();
  }

  #tick(): void {
    const now = this.#clock.now();
    this.#handler.onTick();
    if (now >= this.#shutdownAt + DRAIN_TIMEOUT_MS) this.#handler.failAll();
    this.flush();
    if (this.#shutdownAt <= now && this.#handler.isIdle) {
      this.#drainedAt = Math.min(this.#drainedAt, now);
      this.hasDrained =
        this.#isQuiet || this.#handler.isSoleMember || now >= this.#drainedAt + QUIET_TIMEOUT_MS;
      if (this.hasDrained) return this.#onDrained();
    }
    this.#isQuiet = true;
  }
}
