/** The topics, events and requests of channels (docs/channels.md). */

import { pack } from './msgpack/encode.ts';
import { readHeader } from './msgpack/header.ts';
import { listHeader, MapWriter } from './msgpack/map-writer.ts';
import { type Field, findField, scanFields } from './msgpack/scan.ts';
import { Span } from './msgpack/span.ts';

export const CHANNEL_SEND = 'channel.send';
export const CHANNEL_TOPIC_PREFIX = 'channel.';
export const SYNC_TOPIC_PREFIX = 'sync.';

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

/** An event on a channel topic or a sync topic. */
export type ChannelEvent = Numbering & {
  readonly node: number;
  /** The time at which the node started. `seq` and `after` are comparable only within one start. */
  readonly boot: number;
  readonly seq: number;
  /** The node published no message on this channel between that `seq` and this event. */
  readonly after: number;
  /** The encoded list of values, or null in a sync event. */
  readonly values: Span | null;
  readonly count: number;
  /** In a sync event, how often the node has started to drop events for any subscriber. */
  readonly drops: number | null;
  /** In a sync event, the cluster ID, if the node knows it. */
  readonly history: number | null;
  /** In a sync event, the encoded list of the nodes to which this one is connected. */
  readonly peers: Span | null;
};

/** Decodes an event without its values, or returns null if it is malformed. */
export function decodeChannelEvent(body: Uint8Array): ChannelEvent | null {
  const fields = scanFields(Span.of(body));
  if (typeof fields === 'string') return null;
  const values = findField(fields, 'values') ?? null;
  const header = values && readHeader(values.source, values.start);
  if (header && header.type !== 'array') return null;
  const event = {
    node: readUint(fields, 'node'),
    boot: readUint(fields, 'boot'),
    seq: readUint(fields, 'seq'),
    after: readUint(fields, 'after'),
    values,
    count: header?.length ?? 0,
    sender: readUint(fields, 'sender'),
    number: readUint(fields, 'number'),
    moved: readUint(fields, 'moved'),
    drops: readUint(fields, 'drops'),
    history: readUint(fields, 'history'),
    peers: findField(fields, 'peers') ?? null,
  };
  const isComplete =
    event.node !== null && event.boot !== null && event.seq !== null && event.after !== null;
  return isComplete ? (event as ChannelEvent) : null;
}

function readUint(fields: readonly Field[], name: string): number | null {
  return findField(fields, name)?.readUint() ?? null;
}

/** The arguments of `channel.send` as the library makes them, with an encoded name and values. */
export type SendArguments = Numbering & {
  readonly channel: Uint8Array;
  readonly values: readonly Uint8Array[];
  readonly lazy: boolean;
};

const [OP_NAME, TRUE] = [pack(CHANNEL_SEND), pack(true)];

export function encodeSendRequest(
  id: number,
  { channel, values, sender, number, moved, lazy }: SendArguments,
  clusterId: number | null,
): Buffer {
  const header = listHeader(values.length);
  let bytes = OP_NAME.length + TRUE.length + channel.length + header.length;
  for (const { length } of values) bytes += length;
  const writer = new MapWriter(bytes).number('id', id).encoded('op', OP_NAME);
  writer.number('history', clusterId).encoded('channel', channel).encoded('values', header);
  for (const value of values) writer.append(value);
  writer.number('sender', sender).number('number', number).number('moved', moved);
  return (lazy ? writer.encoded('lazy', TRUE) : writer).finish();
}
