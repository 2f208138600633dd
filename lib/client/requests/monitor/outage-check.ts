import type { ClientErrorReply } from '../../common/error.ts';
import { detectOutage, type QuorumOutage } from '../../connections/outage.ts';
import type { MonitorContext } from './context.ts';

/** The interval at which the quorum is checked while requests are pending. */
const OUTAGE_CHECK_MS = 300;

/** Checks for a quorum while requests are pending, and fails them early if an outage is certain. */
export class OutageCheck {
  readonly #context: MonitorContext;
  /** The current outage, or null if none has been detected. */
  #outage: QuorumOutage | null = null;
  #cancelCheck: (() => void) | null = null;
  #isClosed = false;

  constructor(context: MonitorContext) {
    this.#context = context;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelCheck?.();
  }

  get errorReply(): ClientErrorReply | null {
    return this.#outage?.errorReply ?? null;
  }

  schedule(): void {
    if (this.#isClosed) return;
    this.#cancelCheck ??= this.#context.platform.clock.after(OUTAGE_CHECK_MS, () => {
      this.#check().catch(this.#context.platform.onError);
    });
  }

  async #check(): Promise<void> {
    const { platform, settings, nodes, dispatcher } = this.#context;
    const previous = this.#outage;
    const { isBusy } = dispatcher;
    this.#outage = isBusy ? await detectOutage(platform, nodes, settings.awaitStart) : null;
    this.#cancelCheck = null;
    if (dispatcher.isBusy) this.schedule();
    // Require two consecutive checks, because a restarting node is briefly down.
    const isCertain = this.#outage?.isCertain && previous?.isCertain;
    if (this.#outage && isCertain && !this.#isClosed) dispatcher.onOutage(this.#outage.errorReply);
  }
}
