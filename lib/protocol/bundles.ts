/**
 * A bundle carries any number of channels from a node to one subscriber on a single topic. libzmq walks
 * all subscribed topics whenever a connection closes, so a topic for each channel would block the node.
 * See docs/internals/design-decisions.md#channels.
 */

import { type NumberedValues, type Numbering, SYNC_TOPIC_PREFIX } from './channels.ts';
import { readHeader } from './msgpack/header.ts';
import { ListWriter } from './msgpack/map-writer.ts';
import { findField, scanArray, scanFields } from './msgpack/scan.ts';
import { Span } from './msgpack/span.ts';
import { DEPTH_MAX } from './msgpack/walk.ts';

export const BUNDLE_TOPIC_PREFIX = 'bundle.';
/** Every subscriber of a bundle also receives this topic, and ignores the channels that it lacks. */
export const SHARED_BUNDLE_TOPIC = `${BUNDLE_TOPIC_PREFIX}\0`;
/** The largest message that an event port accepts, which is one byte and a topic. */
export const SUBSCRIPTION_BYTES_MAX = 4096;
/** The size of the names in one request. The rest is for its numbers, and the framing of ZMTP and CURVE. */
export const BUNDLE_CHANGES_BYTES_MAX = SUBSCRIPTION_BYTES_MAX - 256;

const REQUEST_PREFIX = `${SYNC_TOPIC_PREFIX}bundle.\t`;
/** The list `messages` has the channel, `sender`, `number`, `moved` and `values` of each entry in turn. */
const ENTRY_ITEMS = 5;

export function bundleTopic(id: number): string {
  return `${BUNDLE_TOPIC_PREFIX}${id.toString(36)}\0`;
}

/** Changes the channels of a bundle. The requests are numbered from 1, and the first creates the bundle. */
export type BundleRequest = {
  readonly id: number;
  readonly number: number;
  readonly added: readonly string[];
  readonly removed: readonly string[];
};

/** A SUB socket can send only subscriptions, so a request is a topic. Names have no control characters. */
export function bundleRequestTopic({ id, number, added, removed }: BundleRequest): string {
  return `${REQUEST_PREFIX}${id}\t${number}\t${added.join('\n')}\t${removed.join('\n')}`;
}

export function parseBundleRequest(topic: string): BundleRequest | null {
  if (!topic.startsWith(REQUEST_PREFIX)) return null;
  const match = /^(\d{1,16})\t(\d{1,15})\t([^\t]*)\t([^\t]*)$/.exec(
    topic.slice(REQUEST_PREFIX.length),
  );
  if (match === null) return null;
  const [, id, number, added, removed] = match;
  const split = (names?: string): string[] => (names ? names.split('\n') : []);
  return { id: Number(id), number: Number(number), added: split(added), removed: split(removed) };
}

export type BundleEntry = Numbering & { readonly channel: string; readonly values: Uint8Array };

/** Returns an upper bound on the encoded size of an entry. */
export function measureEntry({ channel, values }: BundleEntry): number {
  return Buffer.byteLength(channel) + values.length + (ENTRY_ITEMS - 1) * ListWriter.ITEM_BYTES_MAX;
}

export function encodeEntries(entries: readonly BundleEntry[]): Uint8Array {
  let bytes = 0;
  for (const entry of entries) bytes += measureEntry(entry);
  const list = new ListWriter(ENTRY_ITEMS * entries.length, bytes);
  for (const { channel, sender, number, moved, values } of entries)
    list.name(channel).number(sender).number(number).number(moved).encoded(values);
  return list.finish();
}

export type BundledMessages = NumberedValues & { readonly channel: string; readonly values: Span };

export type BundleEvent = {
  /** At least this many events came earlier on the bundle's own topic, and on the shared topic. */
  readonly own: number;
  readonly shared: number;
  /** In an answer, the number of the last request, or 0 if the node does not know the bundle. */
  readonly confirms: number | null;
  readonly messages: readonly BundledMessages[];
};

/** Decodes an event for the bundle `id`, without its values. Returns null if it is malformed. */
export function decodeBundleEvent(body: Uint8Array, id: number): BundleEvent | null {
  const fields = scanFields(Span.of(body), DEPTH_MAX + 1);
  if (typeof fields === 'string') return null;
  const shared = findField(fields, 'shared')?.readUint() ?? null;
  const counts = readItems(findField(fields, 'counts'));
  const items = readItems(findField(fields, 'messages'));
  const messages = items && decodeEntries(items);
  if (shared === null || counts === null || messages === null) return null;
  // The list has the ID of a bundle and the number of its events in turn.
  const index = counts.findIndex((item, i) => i % 2 === 0 && item.readUint() === id);
  const own = index === -1 ? 0 : (counts[index + 1]?.readUint() ?? 0);
  return { own, shared, confirms: findField(fields, 'confirms')?.readUint() ?? null, messages };
}

function readItems(list: Span | undefined): readonly Span[] | null {
  const items = list && scanArray(list, list.length);
  return typeof items === 'object' ? items : null;
}

function decodeEntries(items: readonly Span[]): readonly BundledMessages[] | null {
  const messages: BundledMessages[] = [];
  const readUint = (i: number): number | null => (items[i] as Span).readUint();
  for (let i = 0; i < items.length; i += ENTRY_ITEMS) {
    const channel = (items[i] as Span).readString();
    const values = items[i + 4];
    const header = values && readHeader(values.source, values.start);
    if (channel === null || !values || header?.type !== 'array') return null;
    messages.push({
      channel,
      sender: readUint(i + 1),
      number: readUint(i + 2),
      moved: readUint(i + 3),
      values,
      count: header.length,
    });
  }
  return messages;
}
