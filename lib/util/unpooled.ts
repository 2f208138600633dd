/**
 * Copies bytes that are kept for long and counted against a limit. A copy from `Buffer.from` would
 * retain a whole block of the buffer pool, which has 64 KiB.
 */
export function copyUnpooled(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
