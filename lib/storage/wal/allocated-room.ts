import type { VolumeFiles } from '../space/volume-files.ts';
import { FillPattern } from './fill-pattern.ts';
import {
  FIRST_BATCH_OFFSET,
  RESERVE_FILE,
  readOwnerChecksum,
  SECTOR_BYTES,
  segmentId,
} from './segment.ts';

/**
 * Returns whether the log can store `bytes` more in the blocks that it already has: the reserve, a
 * preallocated segment and the rest of the active one. It reads only the files, so any thread can
 * call it. A segment is written from front to back, so one sector shows whether enough of it is left.
 */
export function hasAllocatedRoom(files: VolumeFiles, bytes: number): boolean {
  const listing = files.listLog();
  let missing = bytes - (listing.find(({ name }) => name === RESERVE_FILE)?.bytes ?? 0);
  for (const { name, bytes: size } of listing.toReversed()) {
    const id = segmentId(name);
    if (id === null || missing <= 0) continue;
    const sector = Math.floor((size - missing) / SECTOR_BYTES);
    const offset = Math.max(FIRST_BATCH_OFFSET, sector * SECTOR_BYTES);
    const owner = readOwnerChecksum(files.readLog(name, 0, SECTOR_BYTES)) ?? 0;
    const unwritten = new FillPattern(owner, id).bytes(offset, SECTOR_BYTES);
    if (!unwritten.equals(files.readLog(name, offset, SECTOR_BYTES))) return false;
    missing -= size - offset;
  }
  return missing <= 0;
}
