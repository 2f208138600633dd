/** The topics, events and requests of channels (docs/channels.md). */

import { isQueueName } from './client/queue-operations.ts';
import { pack } from './msgpack/encode.ts';
import { readHeader } from './msgpack/header.ts';
import { ListWriter, listHeader, MapWriter } from './msgpack/map-writer.ts';
import { findField, readUintField, scanArray, scanFields } from './msgpack/scan.ts';
import { Span } from './msgpack/span.ts';

export const CHANNEL_SEND = 'channel.send';
export const CHANNEL_TOPIC_PREFIX = 'channel.';
export const SYNC_TOPIC_PREFIX = 'sync.';
/** One periodic event shows all idle subscribers that a node is alive, so that they need not ask. */
export const PULSE_TOPIC = `${SYNC_TOPIC_PREFIX}pulse\0`;
export const PULSE_INTERVAL_MS = 2500;

/**
 * Returns the topic of a channel's messages. ZeroMQ matches topics by prefix, so the terminator
 * keeps a subscriber of `a` from also receiving the messages of `ab`.
 */
export function channelTopic(channel: string): string {
  return `${CHANNEL_TOPIC_PREFIX}${channel}\0`;
}

/**
 * Returns a topic whose subscription makes a node publish one event on it, with the position of
 * `channel`. A node sees only the first subscriber of a topic, so `nonce` must be unique.
 */
export function syncTopic(nonce: string, channel: string): string {
  return `${SYNC_TOPIC_PREFIX}${nonce}.${channel}\0`;
}

/** Returns the channel in a sync topic, or null if `topic` is not a complete sync topic. */
export function parseSyncTopic(topic: string): string | null {
  const dot = topic.indexOf('.', SYNC_TOPIC_PREFIX.length);
  const isValid = topic.startsWith(SYNC_TOPIC_PREFIX) && dot !== -1 && topic.endsWith('\0');
  return isValid ? topic.slice(dot + 1, -1) : null;
}

/** How a sender identifies its messages, so that they can be ordered across nodes. */
export type Numbering = {
  readonly sender: number | null;
  /** The number of the first value. The others follow consecutively. */
  readonly number: number | null;
  /** The time in ms since the sender's previous message, if that went through another node. */
  readonly moved: number | null;
};

export type NumberedValues = Numbering & { readonly count: number };

/** An event on a channel topic or a sync topic. */
export type ChannelEvent = NumberedValues & {
  readonly node: number;
  /** The time at which the node started. `seq` and `after` are comparable only within one start. */
  readonly boot: number;
  readonly seq: number;
  /** The node published no message on this channel between that `seq` and this event. */
  readonly after: number;
  /** The encoded list of values, or null in a sync event. */
  readonly values: Span | null;
  /** In a sync event, how often the node has started to drop events for any subscriber. */
  readonly drops: number | null;
  /** In a sync event, the cluster ID, if the node knows it. */
  readonly history: number | null;
  /** In a sync event, the encoded list of the nodes to which this one is connected. */
  readonly peers: Span | null;
  /** In the answer to a query of presence.ts, 1 or 0. It is null if the node is too old to know. */
  readonly present: number | null;
};

/** Decodes an event without its values, or returns null if it is malformed. */
export function decodeChannelEvent(body: Uint8Array): ChannelEvent | null {
  const fields = scanFields(Span.of(body));
  if (typeof fields === 'string') return null;
  const values = findField(fields, 'values') ?? null;
  const header = values && readHeader(values.source, values.start);
  if (header && header.type !== 'array') return null;
  const event = {
    node: readUintField(fields, 'node'),
    boot: readUintField(fields, 'boot'),
    seq: readUintField(fields, 'seq'),
    after: readUintField(fields, 'after'),
    values,
    count: header?.length ?? 0,
    sender: readUintField(fields, 'sender'),
    number: readUintField(fields, 'number'),
    moved: readUintField(fields, 'moved'),
    drops: readUintField(fields, 'drops'),
    history: readUintField(fields, 'history'),
    peers: findField(fields, 'peers') ?? null,
    present: readUintField(fields, 'present'),
  };
  const isComplete =
    event.node !== null && event.boot !== null && event.seq !== null && event.after !== null;
  return isComplete ? (event as ChannelEvent) : null;
}

/** The consecutive values of a request that go to one channel. */
export type ChannelShare = Omit<NumberedValues, 'sender'> & { readonly channel: string };

/** The arguments of `channel.send` as the library makes them, with encoded values. */
export type SendArguments = {
  /** The first share is sent as the plain arguments, and the rest as `others`. */
  readonly shares: readonly ChannelShare[];
  readonly values: readonly Uint8Array[];
  readonly sender: number;
  readonly lazy: boolean;
};

const OP_NAME = pack(CHANNEL_SEND);
const SHARE_ITEMS = 4;

export function encodeSendRequest(
  id: number,
  { shares, values, sender, lazy }: SendArguments,
  clusterId: number | null,
): Buffer {
  const { channel, number, moved } = shares[0] as ChannelShare;
  const others = shares.length > 1 ? encodeShares(shares.slice(1)) : null;
  const header = listHeader(values.length);
  let bytes = OP_NAME.length + Buffer.byteLength(channel) + header.length + (others?.length ?? 0);
  for (const { length } of values) bytes += length;
  const writer = new MapWriter(bytes).number('id', id).encoded('op', OP_NAME);
  writer.number('history', clusterId).text('channel', channel).encoded('values', header);
  for (const value of values) writer.append(value);
  writer.number('sender', sender).number('number', number).number('moved', moved);
  if (others) writer.encoded('others', others);
  return writer.flag('lazy', lazy).finish();
}

function encodeShares(shares: readonly ChannelShare[]): Uint8Array {
  let bytes = shares.length * SHARE_ITEMS * ListWriter.ITEM_BYTES_MAX;
  for (const { channel } of shares) bytes += Buffer.byteLength(channel);
  const list = new ListWriter(shares.length, bytes);
  for (const { channel, count, number, moved } of shares)
    list.tuple(SHARE_ITEMS).name(channel).number(count).number(number).number(moved);
  return list.finish();
}

/** Decodes an item of `others`, or returns null if it is invalid. */
export function decodeShare(item: Span): ChannelShare | null {
  const items = scanArray(item, SHARE_ITEMS);
  if (typeof items === 'string' || items.length < SHARE_ITEMS) return null;
  const channel = (items[0] as Span).readString();
  const count = (items[1] as Span).readUint();
  const number = (items[2] as Span).readUint();
  const moved = (items[3] as Span).readUint();
  const isValid =
    isQueueName(channel) && count && number !== null && (moved !== null || items[3]?.isNil);
  return isValid ? { channel, count, number, moved } : null;
}
