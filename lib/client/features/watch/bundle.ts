import { BUNDLE_CHANGES_BYTES_MAX } from '../../../protocol/bundles.ts';
import { bundleSelector, type Selector } from '../../../protocol/selectors.ts';
import {
  type BundleEdit,
  encodeEdit,
  watchBundleRequestTopic,
} from '../../../protocol/watch-bundles.ts';

/** Further edits wait for a confirmation, so that a client that starts cannot block the node. */
const REQUESTS_IN_FLIGHT_MAX = 32;

export type BundleContext = {
  readonly random: () => number;
  readonly defer: (task: () => void) => void;
  readonly send: (requestTopic: string) => void;
};

/** Sends a node the members of a bundle (lib/protocol/watch-bundles.ts). It lasts for one connection. */
export class WatchBundle {
  readonly selector: Selector;
  readonly #context: BundleContext;
  /** The edits that have not been sent, with whether each is an addition. */
  readonly #unsent = new Map<Selector, boolean>();
  /** The additions that await confirmation, with the number of their request, in ascending order. */
  readonly #unconfirmed = new Map<Selector, number>();
  #sentCount = 0;
  /** Null until the first event shows that the node knows the bundle. */
  #confirmedCount: number | null = null;

  constructor(context: BundleContext) {
    this.#context = context;
    this.selector = bundleSelector(Math.floor(context.random() * 2 ** 52).toString(36));
  }

  /** Additions and removals of a selector must alternate. */
  edit(selector: Selector, isAdded: boolean): void {
    this.#unconfirmed.delete(selector);
    if (this.#unsent.size === 0) this.#context.defer(() => this.#flush());
    // Before the first request there is nothing to remove, so an outage accumulates no edits.
    if (!isAdded && this.#sentCount === 0) this.#unsent.delete(selector);
    else this.#unsent.set(selector, isAdded);
  }

  /**
   * Records that the node has applied `count` requests. Returns the members that this confirms, or
   * null if the node has forgotten earlier ones.
   */
  confirm(count: number): readonly Selector[] | null {
    if (count < (this.#confirmedCount ?? 0)) return null;
    this.#confirmedCount = count;
    const added: Selector[] = [];
    for (const [selector, number] of this.#unconfirmed) {
      if (number > count) break;
      this.#unconfirmed.delete(selector);
      added.push(selector);
    }
    this.#flush();
    return added;
  }

  #flush(): void {
    if (this.#confirmedCount === null) return;
    while (
      this.#unsent.size > 0 &&
      this.#sentCount - this.#confirmedCount < REQUESTS_IN_FLIGHT_MAX
    ) {
      const number = ++this.#sentCount;
      const edits: BundleEdit[] = [];
      let bytes = 0;
      for (const [selector, isAdded] of this.#unsent) {
        bytes += Buffer.byteLength(encodeEdit({ selector, isAdded }));
        if (bytes > BUNDLE_CHANGES_BYTES_MAX) break;
        this.#unsent.delete(selector);
        if (isAdded) this.#unconfirmed.set(selector, number);
        edits.push({ selector, isAdded });
      }
      this.#context.send(watchBundleRequestTopic({ bundle: this.selector, number, edits }));
    }
  }
}
