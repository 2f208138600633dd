/** Returns the size of a node's flight recordings, which must not crowd out its data. */
export function computeRecordingBytes(configured: number, diskSize: number): number {
  return Math.min(configured, Math.max(1 << 20, Math.floor(diskSize / 16)));
}
