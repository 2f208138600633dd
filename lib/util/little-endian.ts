// Little-endian integers for log records, batches and peer messages. The Buffer methods of Node.js
// are slower, because each of them makes about ten internal calls.
export function writeU32(target: Uint8Array, offset: number, value: number): void {
  target[offset] = value;
  target[offset + 1] = value >>> 8;
  target[offset + 2] = value >>> 16;
  target[offset + 3] = value >>> 24;
}

export function writeU48LE(target: Uint8Array, offset: number, value: number): void {
  const high = Math.floor(value / 0x1_0000_0000);
  target[offset] = value;
  target[offset + 1] = value >>> 8;
  target[offset + 2] = value >>> 16;
  target[offset + 3] = value >>> 24;
  target[offset + 4] = high;
  target[offset + 5] = high >>> 8;
}

export function readU32(bytes: Uint8Array, offset: number): number {
  const low = (bytes[offset] as number) | ((bytes[offset + 1] as number) << 8);
  const high = (bytes[offset + 2] as number) | ((bytes[offset + 3] as number) << 8);
  return (low | (high << 16)) >>> 0;
}

export function readU48LE(bytes: Uint8Array, offset: number): number {
  const high = (bytes[offset + 4] as number) | ((bytes[offset + 5] as number) << 8);
  return readU32(bytes, offset) + high * 0x1_0000_0000;
}
