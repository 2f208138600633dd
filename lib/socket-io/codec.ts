import { randomUUID } from 'node:crypto';
import { types } from 'node:util';
import { MessageType } from 'socket.io-adapter';
import { unpackMap } from '../protocol/msgpack/decode.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import type { Frame, JsonMessage, Message } from './frames.ts';

type Fields = Record<string, unknown>;

/** @throws If the message is circular, or if one of its getters or `toJSON` methods throws. */
export function encodeMessage(message: Message): Uint8Array {
  const data = toData(message, '', message.type !== MessageType.BROADCAST);
  try {
    // The list stands for the one in a request, which counts toward the limit on nesting.
    return pack([data]).subarray(1);
  } catch {
    // Unlike msgpack, JSON can hold a lone surrogate, and has no limit on nesting.
    return pack(toJsonMessage(data));
  }
}

export function decodeFrame(bytes: Uint8Array): Frame {
  const frame = unpackMap(bytes);
  if (typeof frame === 'string') throw new Error(`cannot decode a Socket.IO message: ${frame}`);
  return frame as Frame;
}

/** A client with the option `rawValues` does not decode the values of a channel. */
export function readFrame<Value = Frame>(value: unknown): Value {
  return (value instanceof Raw ? decodeFrame(value.bytes) : value) as Value;
}

export function fromJsonMessage({ json, marker, attachments }: JsonMessage): Message {
  return JSON.parse(json, (_key, value: unknown) =>
    typeof value === 'string' && value.startsWith(marker)
      ? attachments[Number(value.slice(marker.length))]
      : value,
  );
}

function toJsonMessage(data: unknown): JsonMessage {
  const marker = randomUUID();
  const attachments: unknown[] = [];
  const json = JSON.stringify(data, function (this: Fields, key: string) {
    // The second argument would be the result of `toJSON`.
    const value = this[key];
    return isJson(value) ? value : `${marker}${attachments.push(value) - 1}`;
  });
  return { json, marker, attachments };
}

function isJson(data: unknown): boolean {
  if (typeof data === 'number') return Number.isFinite(data);
  if (typeof data !== 'object' || data === null) return typeof data !== 'bigint';
  return Array.isArray(data) || Object.getPrototypeOf(data) === Object.prototype;
}

/**
 * Copies a value by the rules of JSON, so that Socket.IO's parser makes the same packet of the copy as
 * of the original. Binary data, dates and numbers stay as they are, because a parser may support them.
 *
 * @param isForServer Set it if no parser will see the copy. Built-in classes that JSON would empty
 *   then keep their content, as in any other value on a channel.
 */
function toData(original: unknown, key: string | number, isForServer: boolean): unknown {
  const value = callToJson(original, key);
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) {
    const items: unknown[] = [];
    for (let i = 0; i < value.length; i++) items.push(toData(value[i], i, isForServer));
    return items;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    if (isKept(value)) return value;
    if (types.isBoxedPrimitive(value) && !types.isSymbolObject(value)) return value.valueOf();
    const content = isForServer ? copyContent(value) : undefined;
    if (content !== undefined) return content;
  }
  const copy: Fields = {};
  for (const name of Object.keys(value)) {
    const field = toData((value as Fields)[name], name, isForServer);
    if (name !== '__proto__') copy[name] = field;
    else Object.defineProperty(copy, name, { value: field, enumerable: true });
  }
  return copy;
}

function callToJson(value: unknown, key: string | number): unknown {
  const toJson = (value as Fields | null | undefined)?.['toJSON'];
  return typeof toJson === 'function' && !isKept(value) ? toJson.call(value, `${key}`) : value;
}

function isKept(value: unknown): boolean {
  if (!types.isDate(value)) return ArrayBuffer.isView(value) || types.isArrayBuffer(value);
  // A subclass of Date may print its time zone.
  return !Number.isNaN(value.getTime()) && value.toJSON() === new Date(value).toISOString();
}

function copyContent(value: object): unknown {
  const copy = (content: unknown): unknown => toData(content, '', true);
  if (types.isSet(value)) return copy([...value]);
  if (types.isNativeError(value)) return copy([value.name, value.message, value.cause]);
  if (types.isRegExp(value)) return [value.source, value.flags];
  if (!types.isMap(value)) return undefined;
  const entries = copy([...value]) as [unknown, unknown][];
  const hasNames = entries.every(([key]) => typeof key === 'string');
  return hasNames ? Object.fromEntries(entries) : new Map(entries);
}
