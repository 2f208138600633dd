import type { ClientErrorReply } from '../../common/error.ts';
import type { ClientSettings } from '../../common/options.ts';
import type { NodePool } from '../../connections/nodes.ts';
import { detectOutage, type QuorumOutage } from '../../connections/outage.ts';
import type { Platform } from '../../platform/platform.ts';
import type { Dispatcher } from '../dispatcher.ts';

import type { MonitorContext } from './context.ts';

/** The interval at which the quorum is checked while requests are pending. */
const OUTAGE_CHECK_MS = 300;

/** Checks for a quorum while requests are pending, and fails them early if an outage is certain. */
export class OutageCheck {
  readonly #platform: Platform;
  readonly #settings: ClientSettings;
  readonly #nodes: NodePool;
  readonly #dispatcher: Dispatcher;
  /** The current outage, or null if none has been detected. */
  #outage: QuorumOutage | null = null;
  #cancelCheck: (() => void) | null = null;
  #isClosed = false;

  constructor({ platform, settings, nodes, dispatcher }: MonitorContext) {
    this.#platform = platform;
    this.#settings = settings;
    this.#nodes = nodes;
    this.#dispatcher = dispatcher;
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
    this.#cancelCheck ??= this.#platform.clock.after(OUTAGE_CHECK_MS, () => {
      this.#check().catch(this.#platform.onError);
    });
  }

  async #check(): Promise<void> {
    const previous = this.#outage;
    const { isBusy } = this.#dispatcher;
    this.#outage = isBusy
      ? await detectOutage(this.#platform, this.#nodes, this.#settings.awaitStart)
      : null;
    this.#cancelCheck = null;
    if (this.#dispatcher.isBusy) this.schedule();
    // Require two consecutive checks, because a restarting node is briefly down.
    const isCertain = this.#outage?.isCertain && previous?.isCertain;
    if (this.#outage && isCertain && !this.#isClosed)
      this.#dispatcher.onOutage(this.#outage.errorReply);
  }
}
