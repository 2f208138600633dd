import {
  type DecodedEvent,
  EXACT_PROGRESS_TOPIC_PREFIX,
  exactProgressTopic,
  parseProgressTopic,
  WATCH_STATUS_TOPIC,
} from '../../../lib/protocol/events.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { FullChanges } from './changes.ts';
import { findNext } from './selection.ts';

/** Checks the progress events that one process publishes to one subscriber, before any is lost. */
export class ProgressChecker {
  readonly #changes: FullChanges;
  readonly #prefixes: readonly string[];
  /** The rev of the last notification on each exact progress topic. */
  readonly #exactRevs = new Map<string, number>();

  constructor(changes: FullChanges, prefixes: readonly string[]) {
    this.#changes = changes;
    this.#prefixes = prefixes;
  }

  check({ topic, event }: DecodedEvent): void {
    const { node } = event;
    if (topic === WATCH_STATUS_TOPIC) return this.#checkStatus(node, Number(event['notified']));
    const prefix = parseProgressTopic(topic);
    if (prefix === null) return;
    const [last, rev] = [Number(event['last']), Number(event['rev'])];
    const next = findNext(this.#changes, last, prefix);
    invariant(
      next === null || next.rev > rev,
      `n${node} published ${topic} for revs ${last} to ${rev}, which hides rev ${next?.rev}`,
    );
    if (!topic.startsWith(EXACT_PROGRESS_TOPIC_PREFIX)) return;
    invariant(this.#exactRevs.get(topic) !== rev, `n${node} repeated ${topic} at rev ${rev}`);
    this.#exactRevs.set(topic, rev);
  }

  /** A status that is ahead of the notifications would make every watch query for nothing. */
  #checkStatus(node: number, notified: number): void {
    for (const topic of this.#prefixes.map(exactProgressTopic)) {
      const rev = this.#exactRevs.get(topic) ?? notified;
      invariant(
        rev >= notified,
        `n${node} claims to have notified rev ${notified}, but ${topic} is at rev ${rev}`,
      );
    }
  }
}
