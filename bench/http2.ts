import { once } from 'node:events';
import { connect as connectSocket, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';

const DATA = 0;
const HEADERS = 1;
const RST_STREAM = 3;
const SETTINGS = 4;
const PING = 6;
const GOAWAY = 7;
const WINDOW_UPDATE = 8;

const END_STREAM = 1;
const ACK = 1;
const END_HEADERS = 4;

const SETTINGS_INITIAL_WINDOW_SIZE = 4;

const HEADER_BYTES = 9;
/** The largest payload that every server accepts (RFC 9113, section 4.2). */
const DATA_BYTES_MAX = 16_384;
/** The initial flow-control window of a stream and of the connection (RFC 9113, section 6.9.2). */
const INITIAL_WINDOW_BYTES = 65_535;
const RECEIVE_WINDOW_BYTES = 0x3fff_ffff;
const CONNECT_TIMEOUT_MS = 5_000;

/** A unary call. `path` is the method, such as `/etcdserverpb.KV/Put`. */
export type Call = { readonly id: number; readonly path: string; readonly message: Buffer };
type Stream = {
  readonly id: number;
  readonly call: Call;
  /** The message with its gRPC prefix. */
  readonly request: Buffer;
  /** Whether the headers have been sent. */
  isOpen: boolean;
  sentBytes: number;
  /** The sum of the server's window updates for this stream. */
  grantedBytes: number;
  response: Buffer | null;
};
type OnResponse = (call: Call, response: Buffer | null) => void;

/**
 * A minimal client for unary gRPC calls over one HTTP/2 connection. The driver shares the
 * CPU with the servers, and node:http2 uses enough of it to distort the comparison.
 *
 * Response headers are not decoded. A call succeeded if it returned a message, because gRPC replies
 * to a failed call with headers only.
 */
export class Http2Connection {
  readonly #socket: Socket;
  readonly #onResponse: OnResponse;
  readonly #streams = new Map<number, Stream>();
  /** The streams whose requests have not been sent completely, oldest first. */
  readonly #sending = new Set<Stream>();
  #streamId = 1;
  #windowBytes = INITIAL_WINDOW_BYTES;
  #initialStreamWindowBytes = INITIAL_WINDOW_BYTES;
  #receivedBytes = 0;
  #partialFrame: Buffer = Buffer.alloc(0);

  /**
   * @param url With `https`, any certificate is accepted, because a benchmark's members sign their own.
   * @throws {Error} if the connection fails or times out.
   */
  static async open(url: string, onResponse: OnResponse): Promise<Http2Connection> {
    const { protocol, hostname, port } = new URL(url);
    const address = { host: hostname, port: Number(port) };
    const hasTls = protocol === 'https:';
    const socket = hasTls
      ? connectTls({ ...address, ALPNProtocols: ['h2'], rejectUnauthorized: false })
      : connectSocket(address);
    const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS);
    await once(socket, hasTls ? 'secureConnect' : 'connect', { signal });
    return new Http2Connection(socket.setNoDelay(), onResponse);
  }

  private constructor(socket: Socket, onResponse: OnResponse) {
    this.#socket = socket;
    this.#onResponse = onResponse;
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    const settings = Buffer.alloc(12);
    settings.writeUInt16BE(2, 0); // ENABLE_PUSH is 0
    settings.writeUInt16BE(SETTINGS_INITIAL_WINDOW_SIZE, 6);
    settings.writeUInt32BE(RECEIVE_WINDOW_BYTES, 8);
    socket.write(encodeFrame(SETTINGS, 0, 0, settings));
    this.#sendWindowUpdate(RECEIVE_WINDOW_BYTES - INITIAL_WINDOW_BYTES);
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('close', () => this.#onClose());
    socket.on('error', () => {}); // The 'close' event follows and fails the pending calls.
  }

  send(calls: readonly Call[]): void {
    for (const call of calls) {
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(call.message.length, 1);
      const request = Buffer.concat([prefix, call.message]);
      const id = this.#streamId;
      this.#streamId += 2;
      const stream = {
        id,
        call,
        request,
        isOpen: false,
        sentBytes: 0,
        grantedBytes: 0,
        response: null,
      };
      this.#streams.set(id, stream);
      this.#sending.add(stream);
    }
    this.#flush();
  }

  close(): void {
    this.#socket.destroy();
  }

  /** Sends as much as the server's flow-control windows allow, in one write. */
  #flush(): void {
    const parts: Buffer[] = [];
    for (const stream of this.#sending) {
      if (this.#windowBytes === 0) break;
      this.#encodeRequest(stream, parts);
      if (stream.sentBytes === stream.request.length) this.#sending.delete(stream);
    }
    if (parts.length > 0) this.#socket.write(Buffer.concat(parts));
  }

  /** Appends the next frames of a request to `parts`, until it ends or a window is used up. */
  #encodeRequest(stream: Stream, parts: Buffer[]): void {
    const { id, call, request } = stream;
    if (!stream.isOpen) {
      parts.push(encodeFrame(HEADERS, END_HEADERS, id, encodeHeaders(call.path, id === 1)));
      stream.isOpen = true;
    }
    for (;;) {
      const start = stream.sentBytes;
      const streamWindow = this.#initialStreamWindowBytes + stream.grantedBytes - start;
      const bytes = Math.min(
        request.length - start,
        DATA_BYTES_MAX,
        this.#windowBytes,
        streamWindow,
      );
      if (bytes <= 0) return;
      this.#windowBytes -= bytes;
      stream.sentBytes += bytes;
      const flags = stream.sentBytes === request.length ? END_STREAM : 0;
      parts.push(encodeFrame(DATA, flags, id, request.subarray(start, stream.sentBytes)));
    }
  }

  #onData(chunk: Buffer): void {
    const bytes =
      this.#partialFrame.length > 0 ? Buffer.concat([this.#partialFrame, chunk]) : chunk;
    let offset = 0;
    while (bytes.length - offset >= HEADER_BYTES) {
      const end = offset + HEADER_BYTES + bytes.readUIntBE(offset, 3);
      if (end > bytes.length) break;
      const stream = bytes.readUInt32BE(offset + 5) & 0x7fff_ffff;
      const payload = bytes.subarray(offset + HEADER_BYTES, end);
      this.#onFrame(bytes[offset + 3] as number, bytes[offset + 4] as number, stream, payload);
      offset = end;
    }
    this.#partialFrame = bytes.subarray(offset);
  }

  #onFrame(type: number, flags: number, streamId: number, payload: Buffer): void {
    const stream = this.#streams.get(streamId);
    if (type === DATA) {
      this.#receivedBytes += payload.length;
      if (this.#receivedBytes > RECEIVE_WINDOW_BYTES / 2)
        this.#sendWindowUpdate(this.#receivedBytes);
      if (stream && payload.length > 0) {
        const before = stream.response ?? Buffer.alloc(0);
        stream.response = Buffer.concat([before, payload]);
      }
    }
    const isLast = (type === DATA || type === HEADERS) && (flags & END_STREAM) !== 0;
    if (stream && (isLast || type === RST_STREAM)) {
      this.#streams.delete(streamId);
      this.#sending.delete(stream);
      this.#onResponse(stream.call, isLast ? (stream.response?.subarray(5) ?? null) : null);
    }
    if (type === SETTINGS && (flags & ACK) === 0) this.#onSettings(payload);
    if (type === PING && (flags & ACK) === 0)
      this.#socket.write(encodeFrame(PING, ACK, 0, payload));
    if (type === GOAWAY) this.close();
    if (type === WINDOW_UPDATE) {
      if (streamId === 0) this.#windowBytes += payload.readUInt32BE(0);
      else if (stream) stream.grantedBytes += payload.readUInt32BE(0);
      this.#flush();
    }
  }

  #onSettings(settings: Buffer): void {
    for (let at = 0; at < settings.length; at += 6) {
      if (settings.readUInt16BE(at) !== SETTINGS_INITIAL_WINDOW_SIZE) continue;
      this.#initialStreamWindowBytes = settings.readUInt32BE(at + 2);
    }
    this.#socket.write(encodeFrame(SETTINGS, ACK, 0));
    this.#flush();
  }

  #onClose(): void {
    const lost = [...this.#streams.values()];
    this.#streams.clear();
    this.#sending.clear();
    for (const { call } of lost) this.#onResponse(call, null);
  }

  #sendWindowUpdate(bytes: number): void {
    const increment = Buffer.alloc(4);
    increment.writeUInt32BE(bytes);
    this.#socket.write(encodeFrame(WINDOW_UPDATE, 0, 0, increment));
    this.#receivedBytes = 0;
  }
}

function encodeFrame(type: number, flags: number, stream: number, ...payload: Buffer[]): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  const bytes = payload.reduce((sum, part) => sum + part.length, 0);
  header.writeUIntBE(bytes, 0, 3);
  header[3] = type;
  header[4] = flags;
  header.writeUInt32BE(stream, 5);
  return Buffer.concat([header, ...payload]);
}

/** Encodes an HPACK string literal without Huffman coding (RFC 7541). */
function encodeString(value: string): Buffer {
  return Buffer.concat([Buffer.from([value.length]), Buffer.from(value)]);
}

/** The headers common to all calls. The first call adds them to the HPACK dynamic table. */
const COMMON_HEADER_LITERALS = Buffer.concat([
  ...[
    Buffer.from([0x41]),
    encodeString('127.0.0.1'),
    Buffer.from([0x5f]),
    encodeString('application/grpc'),
  ],
  ...[Buffer.from([0x40]), encodeString('te'), encodeString('trailers')],
]);
const COMMON_HEADER_INDEXES = Buffer.from([0xc0, 0xbf, 0xbe]);

/** Encodes the request headers. After the first call, common headers are sent as table indexes. */
function encodeHeaders(path: string, isFirst: boolean): Buffer {
  const start = Buffer.from([0x83, 0x86, 0x04]); // :method POST, :scheme http, :path
  return Buffer.concat([
    start,
    encodeString(path),
    isFirst ? COMMON_HEADER_LITERALS : COMMON_HEADER_INDEXES,
  ]);
}
