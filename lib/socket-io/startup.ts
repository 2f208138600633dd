import { clearInterval, setInterval } from '../util/real-timers.ts';

/** Counting ticks instead of time keeps a blocked event loop from using up a wait. */
const TICK_MS = 25;
/** The other replicas have this long to answer the announcement of a new one. */
const ANSWER_TICKS = 10;
/** A replica that cannot subscribe within this time continues, so that its sends succeed or fail. */
const SUBSCRIBE_TICKS = 200;

/**
 * Tracks the start of an adapter, which subscribes, announces itself and collects the answers. A dynamic
 * namespace gets its adapter with its first socket, so an early request is an ordinary case.
 */
export class Startup {
  readonly #canSend = Promise.withResolvers<void>();
  readonly #ended = Promise.withResolvers<void>();
  /** Resolves once the response to a request would be received, or the wait has ended. */
  readonly canSend: Promise<void> = this.#canSend.promise;
  readonly ended: Promise<void> = this.#ended.promise;
  isSubscribed = false;
  #isAnnounced = false;
  #hasEnded = false;
  #ticksLeft = SUBSCRIBE_TICKS;
  readonly #timer = setInterval(() => --this.#ticksLeft === 0 && this.end(), TICK_MS);

  get isComplete(): boolean {
    return this.#hasEnded && this.isSubscribed;
  }

  onSubscribed(): void {
    this.isSubscribed = true;
    this.#canSend.resolve();
  }

  /** Call it when the replica receives its own message, which the others then have too. */
  onAnnounced(): void {
    if (!this.#isAnnounced) this.#ticksLeft = ANSWER_TICKS;
    this.#isAnnounced = true;
  }

  end(): void {
    clearInterval(this.#timer);
    this.#hasEnded = true;
    this.#canSend.resolve();
    this.#ended.resolve();
  }
}
