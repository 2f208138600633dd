import { SYNC_TOPIC_PREFIX, syncTopic } from '../../../protocol/channels.ts';
import type { Subscription } from '../../platform/platform.ts';
import type { Coordinator } from '../../requests/coordinator.ts';

/**
 * Tests a silent connection to an events port, which may be busy with one large event. It makes sync
 * requests on that connection, and receives their answers on a second one, where nothing delays them.
 */
export class SideFeed {
  readonly #main: Subscription;
  readonly #side: Subscription;
  readonly #noncePrefix: string;
  #request: readonly string[] = [];
  #requestCount = 0;

  constructor(
    { platform, auth }: Coordinator,
    main: { readonly endpoint: string; readonly source: Subscription; readonly nonce: string },
    onAnswer: () => void,
  ) {
    this.#main = main.source;
    this.#noncePrefix = `${main.nonce}-`;
    // An incomplete sync topic requests nothing, but matches the answers.
    const topics = [`${SYNC_TOPIC_PREFIX}${this.#noncePrefix}`];
    this.#side = platform.subscribe({ endpoint: main.endpoint, auth, topics, onMessage: onAnswer });
  }

  probe(): void {
    this.#main.unsubscribe(this.#request);
    this.#requestCount += 1;
    this.#request = [syncTopic(`${this.#noncePrefix}${this.#requestCount}`, '')];
    this.#main.subscribe(this.#request);
  }

  close(): Promise<void> {
    this.#main.unsubscribe(this.#request);
    return this.#side.close();
  }
}
