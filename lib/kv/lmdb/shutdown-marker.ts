import type { Disk } from '../../storage/fs/disk.ts';
import { readFile, replaceFile } from '../../storage/fs/files.ts';

/** What is known about an image of the database without opening it. */
export type ShutdownMarker = {
  /** Layout of the tables. */
  readonly format: number;
  /** The boot in which it was written last; null if boots have no names here. */
  readonly boot: string | null;
  /** The mount of the volume that it was written to last; null if an earlier version wrote it. */
  readonly mount: string | null;
  /**
   * `closed`: stopped cleanly and synced, so it holds across boots. `open`: in use, or its process
   * was killed. `opening`: its process died while it opened the file, which may be why.
   */
  readonly state: (typeof STATES)[number];
};

const STATES = ['opening', 'open', 'closed'] as const;

export const MARKER_NAME = 'stamp.json';
export const TEMPORARY_NAME = `${MARKER_NAME}.new`;

/**
 * @returns null if there is none, and a sentence if it is damaged.
 * @throws {StorageError} IO.
 */
export async function readMarker(disk: Disk): Promise<ShutdownMarker | string | null> {
  const bytes = await readFile(disk, MARKER_NAME);
  return bytes && (parseMarker(String(bytes)) ?? `${MARKER_NAME} is corrupt`);
}

/**
 * Layouts of the tables that this program reads. Format 3 has a journal beside the keys (`SpreadTable`), format 4
 * drafts in it (`Drafts`); a database without them is the same in all. Older ones are not converted: the image is
 * rebuilt from the log.
 */
const OLDER_FORMATS: readonly unknown[] = [2, 3];
export const FORMAT = 4;

function parseMarker(text: string): ShutdownMarker | null {
  let marker: unknown;
  try {
    marker = JSON.parse(text);
  } catch {
    // Not JSON is as good as JSON that is no stamp.
    return null;
  }
  if (typeof marker !== 'object' || marker === null) return null;
  const { boot, mount } = marker as Record<string, unknown>;
  let current = marker as Record<string, unknown>;
  while (isOlderFormat(current['format']) && typeof current['now'] === 'object' && current['now']) {
    current = current['now'] as Record<string, unknown>;
  }
  const { format } = current;
  const state = STATES.find((known) => known === current['state']);
  if (!Number.isSafeInteger(format) || !state) return null;
  return { format: format as number, boot: stringOrNull(boot), mount: stringOrNull(mount), state };
}

/** Whether a database of that format is read as well. */
export function isOlderFormat(format: unknown): boolean {
  return OLDER_FORMATS.includes(format);
}

function stringOrNull(value: unknown): string | null {
  return typeof value === 'string' ? value : null;
}

/**
 * Replaces the stamp; durable when it resolves. A program that knows only an older format is told that its database may
 * have been the death of a process: so it makes another from the log, and a node can go back to that program. What
 * counts for later ones stands under `now`.
 */
export async function writeMarker(
  disk: Disk,
  { boot, mount, ...marker }: ShutdownMarker,
): Promise<void> {
  const nested = OLDER_FORMATS.reduceRight<object>((now, format) => {
    return { format, state: 'opening', now };
  }, marker);
  await replaceFile(disk, MARKER_NAME, TEMPORARY_NAME, JSON.stringify({ boot, mount, ...nested }));
}
