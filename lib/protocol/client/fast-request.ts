import { pack, packAfter } from '../msgpack/encode.ts';
import { DEPTH_MAX, isValidUtf8, numberAt, u16, valueEnd } from '../msgpack/walk.ts';
import { KEY_BYTES_MAX } from './arguments.ts';
import { NO_ROUTING, type RequestRouting, STORED_NUMBER_MAX, TIMEOUT_MS_MAX } from './request.ts';

/**
 * A put or get that qualifies for the fast path: it has only the fields in FIELD_NAMES. It is
 * parsed into numbers and offsets without allocating. Instances are reused.
 */
export class FastRequest {
  /** A get has no value, so `valueStart` and `valueEnd` do not apply to it. */
  isGet = false;
  id = 0;
  /** `timeoutMs`, `clusterId`, `session`, `seq`, `acked` and `behind` are 0 if the request omits them. */
  timeoutMs = 0;
  clusterId = 0;
  session = 0;
  seq = 0;
  acked = 0;
  behind = 0;
  keyStart = 0;
  keyEnd = 0;
  valueStart = 0;
  valueEnd = 0;
}

/** One bit for each field, in the order of FIELD_NAMES. The cluster ID is named `history` on the wire. */
const ID = 1;
const TIMEOUT = 2;
const CLUSTER_ID = 4;
const SESSION = 8;
const SEQ = 16;
const ACKED = 32;
const OP = 64;
const KEY = 128;
const VALUE = 256;
const BEHIND = 512;
const REQUIRED_FIELDS = ID | OP | KEY;
const SESSION_FIELDS = SESSION | SEQ | ACKED | BEHIND;

const FIELD_NAMES = [
  'id',
  'timeout',
  'history',
  'session',
  'seq',
  'acked',
  'op',
  'key',
  'value',
  'behind',
];
const NAME_LENGTH_MAX = 7;
/** The field names, each padded with zeros to eight bytes. */
const PADDED_NAMES = Buffer.from(FIELD_NAMES.map((name) => name.padEnd(8, '\0')).join(''));
/** Maps the result of `hashName` to the index in FIELD_NAMES plus one. 0 means an unknown name. */
const NAME_INDEXES = new Uint8Array(256);
for (const [index, { length }] of FIELD_NAMES.entries()) {
  NAME_INDEXES[hashName(PADDED_NAMES, 8 * index, length)] = index + 1;
}

/** A perfect hash for FIELD_NAMES: no two of them share both their length and their first letter. */
function hashName(bytes: Buffer, at: number, length: number): number {
  return ((length & 7) << 5) | ((bytes[at] as number) & 31);
}

/** Returns whether the bytes are exactly one fast-path put. If not, use the general parser. */
export function readFastPut(
  bytes: Buffer,
  start: number,
  end: number,
  request: FastRequest,
): boolean {
  return readFastRequest(bytes, start, end, request) === end && !request.isGet;
}

/**
 * Parses the put or get at `start` on the fast path, reading no byte at or after `limit`.
 *
 * This also runs when entries are applied, so for any bytes it must either decline or give exactly the
 * result of `decodeRequest` and `parseCommand`. Otherwise replicas could diverge.
 *
 * @returns the end of the request, or -1 to leave it to the general parser.
 */
export function readFastRequest(
  bytes: Buffer,
  start: number,
  limit: number,
  request: FastRequest,
): number {
  const tag = bytes[start] as number;
  if (limit > bytes.length || limit - start < 2 || (tag & 0xf0) !== 0x80) return -1;
  request.timeoutMs = request.clusterId = request.session = request.seq = request.acked = 0;
  request.behind = 0;
  let seenFields = 0;
  let at = start + 1;
  for (let remainingFields = tag & 0x0f; remainingFields > 0; remainingFields -= 1) {
    if (at >= limit) return -1;
    const length = (bytes[at] as number) - 0xa0;
    // The name must be a short string, and at least one byte of the value must follow it.
    if (length < 1 || length > NAME_LENGTH_MAX || at + 1 + length >= limit) return -1;
    const fieldBit = matchField(bytes, at + 1, length);
    if (fieldBit === 0 || (seenFields & fieldBit) !== 0) return -1;
    seenFields |= fieldBit;
    at = readField(bytes, at + 1 + length, limit, fieldBit, request);
    if (at < 0) return -1;
  }
  if (
    (seenFields & REQUIRED_FIELDS) !== REQUIRED_FIELDS ||
    request.isGet === ((seenFields & VALUE) !== 0)
  )
    return -1;
  if (request.timeoutMs > TIMEOUT_MS_MAX) return -1;
  if (request.behind !== 0 && (request.isGet || request.behind === request.seq)) return -1;
  const isSessionValid =
    (seenFields & SESSION_FIELDS) === 0 || (request.session > 0 && request.seq > request.acked);
  return isSessionValid ? at : -1;
}

/** Returns the bit of the field whose name is at `at`, or 0 if the name is unknown. */
function matchField(bytes: Buffer, at: number, length: number): number {
  const index = (NAME_INDEXES[hashName(bytes, at, length)] as number) - 1;
  if (index < 0) return 0;
  const offset = 8 * index;
  for (let i = 0; i < length; i += 1) if (PADDED_NAMES[offset + i] !== bytes[at + i]) return 0;
  return 1 << index;
}

function matchesAt(name: Buffer, bytes: Buffer, at: number): boolean {
  for (let i = 0; i < name.length; i += 1) if (name[i] !== bytes[at + i]) return false;
  return true;
}

/** Parses a field's value. Returns its end offset, or -1 if the fast path cannot handle it. */
function readField(
  bytes: Buffer,
  at: number,
  limit: number,
  fieldBit: number,
  request: FastRequest,
): number {
  if (fieldBit === VALUE) {
    request.valueStart = at;
    request.valueEnd = valueEnd(bytes, at, DEPTH_MAX, limit);
    return request.valueEnd;
  }
  if (fieldBit === KEY) return readKey(bytes, at, limit, request);
  if (fieldBit === OP) return readOp(bytes, at, limit, request);
  const tag = bytes[at] as number;
  const isFixint = tag < 0x80;
  if (!isFixint && (tag < 0xcb || tag > 0xcf)) return -1;
  const next = isFixint ? at + 1 : at + 1 + (tag === 0xcb ? 8 : 1 << (tag - 0xcc));
  if (next > limit) return -1;
  const value = isFixint ? tag : numberAt(bytes, at);
  if (!Number.isSafeInteger(value)) return -1;
  // Adding 0 turns the float -0 into 0, as the general parser does.
  return setNumber(request, fieldBit, (value as number) + 0) ? next : -1;
}

function setNumber(request: FastRequest, fieldBit: number, value: number): boolean {
  if (fieldBit === ID) {
    request.id = value;
    return value >= 0 && value <= 0xffff_ffff;
  }
  if (fieldBit === ACKED) {
    request.acked = value;
    return value >= 0;
  }
  if (fieldBit === TIMEOUT) request.timeoutMs = value;
  else if (fieldBit === CLUSTER_ID) request.clusterId = value;
  else if (fieldBit === SESSION) request.session = value;
  else if (fieldBit === BEHIND) request.behind = value;
  else request.seq = value;
  return value > 0 && (fieldBit === CLUSTER_ID || value <= STORED_NUMBER_MAX);
}

function readOp(bytes: Buffer, at: number, limit: number, request: FastRequest): number {
  if (at + GET.length > limit) return -1;
  request.isGet = matchesAt(GET, bytes, at);
  return request.isGet || matchesAt(PUT, bytes, at) ? at + GET.length : -1;
}

const GET = Buffer.from('\xa3get', 'latin1');
const PUT = Buffer.from('\xa3put', 'latin1');

function readKey(bytes: Buffer, at: number, limit: number, request: FastRequest): number {
  const tag = bytes[at] as number;
  const isFixstr = tag >= 0xa0 && tag < 0xc0;
  if (!isFixstr && tag !== 0xd9 && tag !== 0xda) return -1;
  const start = isFixstr ? at + 1 : tag === 0xd9 ? at + 2 : at + 3;
  if (start > limit) return -1;
  const length = isFixstr
    ? tag & 0x1f
    : tag === 0xd9
      ? (bytes[at + 1] as number)
      : u16(bytes, at + 1);
  const end = start + length;
  if (end > limit || length === 0 || length > KEY_BYTES_MAX) return -1;
  if (!isValidUtf8(bytes, start, end)) return -1;
  request.keyStart = start;
  request.keyEnd = end;
  return end;
}

const U32_MAX = 0xffff_ffff;
/** The offset of the ID's four bytes in a template. */
const ID_OFFSET = 5;
/** The offset of the four bytes of `seq`, counted backward from the end of a template. */
const SEQ_OFFSET_FROM_END = 8;

/**
 * Encodes simple puts and gets in half the time of `encodeRequest`. It encodes the fields that a
 * client's requests share once, as a template, and overwrites `id` and `seq` for each request.
 */
export class FastRequestEncoder {
  readonly #getTemplate = createTemplate('get', {});
  #putTemplate = createTemplate('put', {});
  /** The routing fields in the current put template. */
  #routing: RequestRouting = {};

  /** Returns null if the request does not qualify for the fast path or cannot be encoded. */
  encode(
    id: number,
    op: string,
    args: Readonly<Record<string, unknown>>,
    routing: RequestRouting,
  ): Buffer | null {
    const { key, value } = args;
    const { session, seq, acked, behind, history } = routing;
    const argumentCount = Object.keys(args).length;
    const isGet = op === 'get' && argumentCount === 1 && routing === NO_ROUTING;
    const isPut = op === 'put' && argumentCount === 2 && value !== undefined && acked === undefined;
    if (typeof key !== 'string' || !(isGet || isPut) || (seq ?? 0) > U32_MAX) return null;
    if (isPut && (session !== this.#routing.session || history !== this.#routing.history)) {
      this.#putTemplate = createTemplate(op, { ...routing, behind: undefined });
      this.#routing = routing;
    }
    const template = isGet ? this.#getTemplate : this.#putTemplate;
    template.writeUInt32BE(id, ID_OFFSET);
    if (seq !== undefined) template.writeUInt32BE(seq, template.length - SEQ_OFFSET_FROM_END);
    try {
      if (behind === undefined) return packAfter(template, isGet ? [key] : [key, 'value', value]);
      const frame = packAfter(template, [key, 'value', value, 'behind', behind]);
      (frame[0] as number) += 1;
      return frame;
    } catch {
      // The caller falls back to `encodeRequest`, which reports the error with its path.
      return null;
    }
  }
}

/** Encodes a request up to the field name `key`, with 32-bit placeholders for `id` and `seq`. */
function createTemplate(op: 'put' | 'get', routing: RequestRouting): Buffer {
  const routingFields = routing.seq === undefined ? routing : { ...routing, seq: U32_MAX };
  const template = pack({ id: U32_MAX, op, ...routingFields, key: '' }).subarray(0, -1);
  // Add one to the field count in the map header, for the `value` field that `encode` appends.
  if (op === 'put') (template[0] as number) += 1;
  return template;
}
