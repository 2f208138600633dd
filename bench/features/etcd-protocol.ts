/** The calls of etcd's API that the benchmark uses, and their encoding as protobuf. */
import { encodeBytesField, encodeVarint } from '../etcd-target.ts';

/** The number of each field, with the schema of a nested message. Such a field may repeat. */
type Schema = { readonly [name: string]: number | readonly [number, Schema] };

export type Message = { readonly [name: string]: number | Buffer | Message | readonly Message[] };

const KEY_VALUE = { key: 1, mod_revision: 3, value: 5 };
const PUT = { key: 1, value: 2, lease: 3 };
const RANGE = { key: 1, range_end: 2 };
const COMPARE = { target: 2, key: 3, mod_revision: 6 };

/** The gRPC method, the path in the JSON gateway, and the schemas of the request and the response. */
export const CALLS = {
  put: ['etcdserverpb.KV/Put', 'kv/put', PUT, {}],
  range: ['etcdserverpb.KV/Range', 'kv/range', RANGE, { kvs: [2, KEY_VALUE] }],
  delete: ['etcdserverpb.KV/DeleteRange', 'kv/deleterange', RANGE, {}],
  txn: [
    'etcdserverpb.KV/Txn',
    'kv/txn',
    { compare: [1, COMPARE], success: [2, { request_put: [2, PUT] }] },
    { header: [1, { revision: 3 }], succeeded: 2 },
  ],
  grant: ['etcdserverpb.Lease/LeaseGrant', 'lease/grant', { TTL: 1, ID: 2 }, {}],
  lock: ['v3lockpb.Lock/Lock', 'lock/lock', { name: 1, lease: 2 }, {}],
  unlock: ['v3lockpb.Lock/Unlock', 'lock/unlock', { key: 1 }, {}],
  watch: [
    'etcdserverpb.Watch/Watch',
    'watch',
    { create_request: [1, RANGE] },
    { events: [11, { kv: [2, KEY_VALUE] }] },
  ],
} as const satisfies Record<string, readonly [string, string, Schema, Schema]>;

const REPEATED_IN_RESPONSES = ['kvs', 'events'];

export function encode(message: Message, schema: Schema): Buffer {
  const fields = Object.entries(message).flatMap(([name, value]) => {
    const field = schema[name] as Schema[string];
    if (typeof field !== 'number')
      return [value]
        .flat()
        .map((it) => encodeBytesField(field[0], encode(it as Message, field[1])));
    return typeof value === 'number'
      ? Buffer.from([field << 3, ...encodeVarint(value)])
      : encodeBytesField(field, value as Buffer);
  });
  return Buffer.concat(fields);
}

/** Returns the fields that `schema` names, in the shape that the JSON gateway gives them. */
export function decode(bytes: Buffer, schema: Schema): object {
  const message: Record<string, unknown> = {};
  let offset = 0;
  const readVarint = (): number => {
    const byte = bytes[offset++] as number;
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * readVarint();
  };
  const fields = Object.entries(schema);
  while (offset < bytes.length) {
    const [tag, number] = [readVarint(), readVarint()];
    const content = tag % 8 === 2 ? bytes.subarray(offset, offset + number) : null;
    offset += content?.length ?? 0;
    const [name, field] =
      fields.find(([, it]) => (typeof it === 'number' ? it : it[0]) === tag >> 3) ?? [];
    if (name === undefined) continue;
    const value =
      typeof field === 'object' ? decode(content as Buffer, field[1]) : (content ?? number);
    if (!REPEATED_IN_RESPONSES.includes(name)) message[name] = value;
    else if (name in message) (message[name] as unknown[]).push(value);
    else message[name] = [value];
  }
  return message;
}

/** Returns a message with its bytes in base64, for the JSON gateway. */
export function toJson(value: Message[string]): unknown {
  if (typeof value === 'number') return value;
  if (Buffer.isBuffer(value)) return value.toString('base64');
  if (Array.isArray(value)) return value.map(toJson);
  return Object.fromEntries(Object.entries(value).map(([name, it]) => [name, toJson(it)]));
}
