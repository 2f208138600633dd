/** etcd stores values as JSON. A counter is a get and a transaction, and a job is a new key. */
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { type ClientHttp2Stream, connect } from 'node:http2';
import { type Driver, requireSuccess, type Stop } from './driver.ts';
import { CALLS, decode, encode, type Message, toJson } from './etcd-protocol.ts';
import { HttpClient } from './http-client.ts';
import { runOnce } from './processes.ts';

type KeyValue = { readonly value: Buffer | string; readonly mod_revision: number | string };
type Reply = {
  readonly header: { readonly revision: number | string };
  readonly succeeded?: unknown;
  readonly kvs?: readonly KeyValue[];
  readonly events?: readonly { readonly kv: KeyValue }[];
};
type Transport = {
  call(name: keyof typeof CALLS, request: Message): Promise<Reply>;
  watch(request: Message, onReply: (reply: Reply) => void): Promise<Stop>;
};

const GRPC_HEADERS = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' };
const GRPC_PREFIX_BYTES = 5;
const WINDOW_BYTES = 16 << 20;
const COMPARE_MOD_REVISION = 2;
/** No load lasts this long, so the leases of locks need no renewals. */
const LOCK_TTL_SECONDS = 3600;

const bytes = (text: string): Buffer => Buffer.from(text);
const toPut = (key: string, value: unknown): Message => ({
  key: bytes(key),
  value: bytes(JSON.stringify(value)),
});
/** Every prefix ends with a slash, which the digit 0 follows. */
const toRange = (prefix: string): Message => ({
  key: bytes(prefix),
  range_end: bytes(`${prefix.slice(0, -1)}0`),
});

function readValue({ value }: KeyValue): unknown {
  return JSON.parse((typeof value === 'string' ? Buffer.from(value, 'base64') : value).toString());
}

function useApi({ call, watch }: Transport): Driver {
  const writeIf = async (key: string, rev: number, ...puts: Message[]): Promise<number> => {
    const compare = [{ target: COMPARE_MOD_REVISION, key: bytes(key), mod_revision: rev }];
    const success = puts.map((put) => ({ request_put: put }));
    const { succeeded, header } = await call('txn', { compare, success });
    requireSuccess(succeeded, 'a txn');
    return Number(header.revision);
  };
  const grant = async (TTL: number): Promise<number> => {
    const ID = randomInt(1, 2 ** 40);
    await call('grant', { TTL, ID });
    return ID;
  };
  // etcd's own client also reuses the lease of its session, which saves two writes for each lock.
  let session: Promise<number> | undefined;
  let jobCount = 0;
  return {
    put: (key, value) => call('put', toPut(key, value)),
    get: async (key) => (await call('range', { key: bytes(key) })).kvs?.map(readValue),
    delete: (key) => call('delete', { key: bytes(key) }),
    putWithTtl: async (key, value, seconds) =>
      call('put', { ...toPut(key, value), lease: await grant(seconds) }),
    cas: (key, rev, value) => writeIf(key, rev, toPut(key, value)),
    txn: (absent, key, value, other) => writeIf(absent, 0, toPut(key, value), toPut(other, 1)),
    async increment(key) {
      const [old] = (await call('range', { key: bytes(key) })).kvs ?? [];
      const sum = old ? Number(readValue(old)) + 1 : 1;
      await writeIf(key, Number(old?.mod_revision ?? 0), toPut(key, sum));
    },
    list: async (prefix) => (await call('range', toRange(prefix))).kvs?.map(readValue),
    watch: (prefix, onValue) =>
      watch({ create_request: toRange(prefix) }, ({ events = [] }) => {
        for (const { kv } of events) onValue(readValue(kv));
      }),
    async lock(name) {
      session ??= grant(LOCK_TTL_SECONDS);
      const lease = await session;
      await call('lock', { name: bytes(name), lease });
      await call('unlock', { key: bytes(`${name}/${lease.toString(16)}`) });
    },
    publish: (queue, value) => call('put', toPut(`${queue}/${jobCount++}`, value)),
    deleteQueue: (queue) => call('delete', toRange(`${queue}/`)),
  };
}

export async function useGrpc(url: string): Promise<Driver> {
  const settings = { initialWindowSize: WINDOW_BYTES };
  const session = connect(url, { settings, maxSessionMemory: 1000 });
  await once(session, 'connect');
  session.setLocalWindowSize(WINDOW_BYTES);
  const open = (name: keyof typeof CALLS, request: Message, onReply: (reply: Reply) => void) => {
    const [method, , requestSchema, replySchema] = CALLS[name];
    const stream = session.request({ ...GRPC_HEADERS, ':path': `/${method}` });
    const [prefix, message] = [Buffer.alloc(GRPC_PREFIX_BYTES), encode(request, requestSchema)];
    prefix.writeUInt32BE(message.length, 1);
    stream[name === 'watch' ? 'write' : 'end'](Buffer.concat([prefix, message]));
    readMessages(stream, (reply) => onReply(decode(reply, replySchema) as Reply));
    return stream;
  };
  return useApi({
    call: (name, request) =>
      new Promise((resolve, reject) => {
        const onClose = (): void => reject(new Error(`etcd rejected a ${name}`));
        const stream = open(name, request, (reply) => {
          stream.off('close', onClose);
          resolve(reply);
        }).on('close', onClose);
      }),
    async watch(request, onReply) {
      const stream = open('watch', request, onReply);
      await once(stream, 'data');
      return () => stream.destroy();
    },
  });
}

function readMessages(stream: ClientHttp2Stream, onMessage: (message: Buffer) => void): void {
  let [chunks, length, needed] = [[] as Buffer[], 0, GRPC_PREFIX_BYTES];
  stream.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    length += chunk.length;
    while (length >= needed) {
      const all = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks);
      needed = GRPC_PREFIX_BYTES + all.readUInt32BE(1);
      if (length < needed) return;
      onMessage(all.subarray(GRPC_PREFIX_BYTES, needed));
      [chunks, length, needed] = [[all.subarray(needed)], length - needed, GRPC_PREFIX_BYTES];
    }
  });
}

export function useJsonGateway(url: string): Driver {
  const http = new HttpClient(url);
  return useApi({
    call: (name, request) => http.post(`/v3/${CALLS[name][1]}`, toJson(request)),
    watch: (request, onReply) =>
      http.stream('/v3/watch', (line) => onReply(JSON.parse(line).result), toJson(request)),
  });
}

/** Starts a process for each operation. */
export function useEtcdctl(url: string): Driver {
  const argv = ['etcdctl', '--endpoints', url];
  const run = (...args: string[]): Promise<string> => runOnce([...argv, ...args]);
  return {
    put: (key, value) => run('put', key, JSON.stringify(value)),
    get: (key) => run('get', key),
    async cas(key, rev, value) {
      const put = `put ${key} ${JSON.stringify(JSON.stringify(value))}`;
      const input = `mod("${key}") = "${rev}"\n\n${put}\n\n\n`;
      const reply: Reply = JSON.parse(await runOnce([...argv, 'txn', '-w', 'json'], input));
      requireSuccess(reply.succeeded, 'a txn');
      return Number(reply.header.revision);
    },
    list: (prefix) => run('get', '--prefix', prefix),
    lock: (name) => run('lock', name, 'true'),
  };
}
