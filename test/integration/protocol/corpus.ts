import { DEPTH_MAX } from '../../../lib/protocol/msgpack/walk.ts';

/**
 * Malformed input that is not a valid request, peer message, heartbeat or event. Each case is the
 * bytes in `hex`, followed by `fillCount` copies of the byte `fillByte`.
 */
export type Malformed = {
  readonly label: string;
  readonly hex: string;
  readonly fillCount?: number;
  readonly fillByte?: number;
};

/** The encoded `id` and `op` fields of a request. */
const ID = 'a26964 01';
const OP = 'a26f70 a3707574';

export const MALFORMED: readonly Malformed[] = [
  { label: 'empty input', hex: '' },
  { label: 'nil', hex: 'c0' },
  { label: 'a number', hex: '05' },
  { label: 'a string', hex: 'a568656c6c6f' },
  { label: 'an array', hex: '9301a3707574c0' },
  { label: 'text of another protocol', hex: Buffer.from('GET / HTTP/1.1\r\n\r\n').toString('hex') },
  { label: 'JSON', hex: Buffer.from('{"id":1,"op":"put"}').toString('hex') },
  { label: 'zeros', hex: '', fillCount: 1000, fillByte: 0 },
  { label: 'the byte 0xc1', hex: 'c1' },
  { label: 'the byte 0xc1 as a value', hex: `83 ${ID} ${OP} a16b c1` },
  { label: 'the byte 0xc1 deep in a value', hex: `83 ${ID} ${OP} a16b 9281a161c1c0` },

  { label: 'a map that ends before its first key', hex: '81' },
  { label: 'a map that ends after a key', hex: '81a26964' },
  { label: 'a map that ends within a key', hex: '81a269' },
  { label: 'a map16 without a count', hex: 'de00' },
  { label: 'a map32 without a count', hex: 'df000000' },
  { label: 'a truncated uint64', hex: '81a26964cf00000000' },
  { label: 'a truncated float', hex: '81a26964cb4000' },
  { label: 'a truncated str', hex: `82 ${ID} a26f70 d9ff70` },
  { label: 'a truncated bin', hex: `83 ${ID} ${OP} a16b c500ff00` },
  { label: 'a truncated ext', hex: `83 ${ID} ${OP} a16b c7ff01` },
  { label: 'a truncated fixext16', hex: `83 ${ID} ${OP} a16b d80100` },
  { label: 'bytes after the map', hex: `82 ${ID} ${OP} 00` },
  { label: 'a second map after the first', hex: `82 ${ID} ${OP} 82 ${ID} ${OP}` },
  {
    label: 'a megabyte of numbers after the map',
    hex: `82 ${ID} ${OP}`,
    fillCount: 1 << 20,
    fillByte: 1,
  },

  { label: 'a map that claims 2^32-1 fields', hex: 'dfffffffff a26964 01' },
  { label: 'an array that claims 2^32-1 items', hex: `83 ${ID} ${OP} a16b ddffffffff` },
  { label: 'a str that claims 2^32-1 bytes', hex: `83 ${ID} ${OP} a16b dbffffffff61` },
  { label: 'a bin that claims 2^32-1 bytes', hex: `83 ${ID} ${OP} a16b c6ffffffff61` },
  { label: 'an ext that claims 2^32-1 bytes', hex: `83 ${ID} ${OP} a16b c9ffffffff0161` },
  {
    label: 'arrays that each claim 65535 items',
    hex: `83 ${ID} ${OP} a16b`,
    fillCount: 3000,
    fillByte: 0xdc,
  },
  {
    label: 'a megabyte of nested arrays',
    hex: `83 ${ID} ${OP} a16b`,
    fillCount: 1 << 20,
    fillByte: 0x91,
  },
  {
    label: 'a megabyte of nested maps',
    hex: `83 ${ID} ${OP} a16b`,
    fillCount: 1 << 20,
    fillByte: 0x81,
  },
  { label: 'nesting one level too deep', hex: nestedPutHex(DEPTH_MAX + 1) },
  {
    label: 'a map with more fields than any request has',
    hex: 'de0041',
    fillCount: 200,
    fillByte: 1,
  },
  { label: '65 fields', hex: `de0041 ${encodeFields(65)}` },

  { label: 'a field name that is a number', hex: '8101c0' },
  { label: 'a field name that is nil', hex: '81c0c0' },
  { label: 'a field name that is bytes', hex: '81c4026964 01' },
  { label: 'a field name that is a map', hex: '818000' },
  { label: 'a field name that is not UTF-8', hex: '81a2ff6401' },
  { label: 'a field name that is a lone surrogate', hex: '81a3eda08001' },
  { label: 'a field name of 65 bytes', hex: `81d941${'61'.repeat(65)}01` },
  { label: 'the same field name twice', hex: `83 ${ID} ${ID} ${OP}` },
  { label: 'the same field name in two encodings', hex: `83 ${ID} d9026964 01 ${OP}` },
  { label: 'the op twice', hex: `83 ${ID} ${OP} ${OP}` },

  { label: 'no id', hex: `81 ${OP}` },
  { label: 'no op', hex: `81 ${ID}` },
  { label: 'only __proto__', hex: '81a95f5f70726f746f5f5f81a161c3' },
  { label: 'an id that is nil', hex: `82 a26964c0 ${OP}` },
  { label: 'an id that is text', hex: `82 a26964a131 ${OP}` },
  { label: 'an id that is an array', hex: `82 a2696490 ${OP}` },
  { label: 'an id of -1', hex: `82 a26964ff ${OP}` },
  { label: 'an id of -2^63', hex: `82 a26964d38000000000000000 ${OP}` },
  { label: 'an id of 2^53', hex: `82 a26964cf0020000000000000 ${OP}` },
  { label: 'an id of 2^64-1', hex: `82 a26964cfffffffffffffffff ${OP}` },
  { label: 'an id of 1.5', hex: `82 a26964cb3ff8000000000000 ${OP}` },
  { label: 'an id of NaN', hex: `82 a26964cb7ff8000000000000 ${OP}` },
  { label: 'an id of Infinity', hex: `82 a26964ca7f800000 ${OP}` },
  {
    label: 'an id that is a big integer extension',
    hex: `82 a26964c70842${'ff'.repeat(8)} ${OP}`,
  },
  { label: 'an op that is a number', hex: `82 ${ID} a26f7001` },
  { label: 'an op that is bytes', hex: `82 ${ID} a26f70c403707574` },
  { label: 'an op that is not UTF-8', hex: `82 ${ID} a26f70a3ff7574` },

  { label: 'a msgpackr record definition', hex: 'd4724092a26964a26f7001a3707574' },
  { label: 'a two-byte msgpackr record definition', hex: 'd572400192a26964a26f7001a3707574' },
  { label: 'msgpackr bundled strings', hex: 'd6620000000582a26964c101' },
  { label: 'a msgpackr regular expression', hex: 'd4780092a361282ba0' },
  { label: 'a msgpackr error', hex: 'd4650093a54572726f72a178c0' },
  { label: 'a msgpackr pointer', hex: 'd67000000001' },
  { label: 'a msgpackr reference', hex: 'd6690000000181a161c0' },
  { label: 'a msgpackr integer of 1 MiB', hex: 'c90010000042', fillCount: 1 << 20, fillByte: 0xff },
  { label: 'a msgpackr typed array', hex: 'c7037410ffff' },
  { label: 'an unknown extension', hex: 'd40500' },
];

/** Encodes a put whose value is `depth` nested arrays. Only its depth can make it invalid. */
export function nestedPutHex(depth: number): string {
  return `84 ${ID} ${OP} a36b6579 a161 a576616c7565 ${'91'.repeat(depth)} c0`;
}

function encodeFields(count: number): string {
  let hex = '';
  for (let i = 0; i < count; i++) hex += `a261${(0x30 + i).toString(16)}c0`;
  return hex;
}

export function toBytes({ hex, fillCount = 0, fillByte = 0 }: Malformed): Buffer {
  const start = Buffer.from(hex.replaceAll(' ', ''), 'hex');
  return Buffer.concat([start, Buffer.alloc(fillCount, fillByte)]);
}
