/**
 * A watch bundle is a set of keys and prefixes that a node publishes as if they were one prefix. Like
 * a bundle of channels (bundles.ts), it spares libzmq a topic for each member. It starts empty, and
 * exists while its topics have a subscriber. See docs/internals/design-decisions.md#watches.
 */

import { SYNC_TOPIC_PREFIX } from './channels.ts';
import {
  bundleSelector,
  keySelector,
  type Selector,
  selectorKind,
  selectorText,
} from './selectors.ts';

const REQUEST_PREFIX = `${SYNC_TOPIC_PREFIX}watches.\t`;

/** Adds and removes members of a bundle. The requests of a bundle are numbered from 1. */
export type WatchBundleRequest = {
  readonly bundle: Selector;
  readonly number: number;
  readonly edits: readonly BundleEdit[];
};

export type BundleEdit = { readonly selector: Selector; readonly isAdded: boolean };

/**
 * The field `confirms` of a bundle's events. The node has applied the requests up to `number`, and
 * the events include every change to their members after `rev`.
 */
export type BundleConfirmation = readonly [number: number, rev: number];

/** A key can contain any character, so its string length delimits it. */
export function encodeEdit({ selector, isAdded }: BundleEdit): string {
  const text = selectorText(selector);
  return `${isAdded ? '+' : '-'}${text.length}${selectorKind(selector) === 'key' ? '=' : '*'}${text}`;
}

/** A SUB socket can send only subscriptions, so a request is a topic. */
export function watchBundleRequestTopic({ bundle, number, edits }: WatchBundleRequest): string {
  return `${REQUEST_PREFIX}${selectorText(bundle)}\t${number}\t${edits.map(encodeEdit).join('')}`;
}

/** Returns null if `topic` is not a valid request. */
export function parseWatchBundleRequest(topic: string): WatchBundleRequest | null {
  if (!topic.startsWith(REQUEST_PREFIX)) return null;
  const [head, id = '', number] =
    /^(\w+)\t(\d{1,15})\t/.exec(topic.slice(REQUEST_PREFIX.length)) ?? [];
  if (head === undefined) return null;
  const edits: BundleEdit[] = [];
  for (let rest = topic.slice(REQUEST_PREFIX.length + head.length); rest !== '';) {
    const [start, sign, length, kind] = /^([+-])(\d{1,4})([=*])/.exec(rest) ?? [];
    if (start === undefined) return null;
    const end = start.length + Number(length);
    if (end > rest.length) return null;
    // The copy keeps a member from retaining the whole request of which it is a slice.
    const text = Buffer.from(rest.slice(start.length, end)).toString();
    edits.push({ selector: kind === '=' ? keySelector(text) : text, isAdded: sign === '+' });
    rest = rest.slice(end);
  }
  return { bundle: bundleSelector(id), number: Number(number), edits };
}
