import type { Disk } from '../../storage/fs/disk.ts';
import { readFile, replaceFile } from '../../storage/fs/files.ts';

/** Records the format of the database file and how it was last closed. Stored in `stamp.json`. */
export type ShutdownMarker = {
  /** The version of the table layout. */
  readonly format: number;
  /** The ID of the boot that last wrote the file, or null if the system has no boot IDs. */
  readonly boot: string | null;
  /** The ID of the mount on which the file was last written, or null if it was not recorded. */
  readonly mount: string | null;
  /**
   * - `closed`: the file was closed cleanly and synced, so it is valid after a reboot.
   * - `open`: the file is in use, or its process was killed.
   * - `opening`: a process died while opening the file, possibly because the file is corrupt.
   */
  readonly state: (typeof STATES)[number];
};

const STATES = ['opening', 'open', 'closed'] as const;

export const MARKER_NAME = 'stamp.json';
export const TEMPORARY_NAME = `${MARKER_NAME}.new`;

/**
 * @returns null if there is no marker, and an error message if it is corrupt.
 * @throws {StorageError} IO.
 */
export async function readMarker(disk: Disk): Promise<ShutdownMarker | string | null> {
  const bytes = await readFile(disk, MARKER_NAME);
  return bytes && (parseMarker(String(bytes)) ?? `${MARKER_NAME} is corrupt`);
}

/**
 * The older table layouts that this version reads. Format 3 adds the journal of the keys table
 * (`JournaledTable`), and format 4 adds drafts (`DraftMerger`). A database that uses neither is the
 * same in all three. Format 5 adds checksums (row-checksum.ts), and older files get them when they
 * are opened. Formats before 2 are not converted; the database is rebuilt from the log.
 */
const OLDER_FORMATS: readonly unknown[] = [2, 3, 4];
export const FORMAT = 5;

function parseMarker(text: string): ShutdownMarker | null {
  let marker: unknown;
  try {
    marker = JSON.parse(text);
  } catch {
    // Invalid JSON is treated like any other invalid marker.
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

/** Whether `format` is an older format that this version can read. */
export function isOlderFormat(format: unknown): boolean {
  return OLDER_FORMATS.includes(format);
}

function stringOrNull(value: unknown): string | null {
  return typeof value === 'string' ? value : null;
}

/**
 * Replaces the marker durably.
 *
 * To keep rollback possible, the real marker is nested under `now`, inside one marker per older
 * format. An older release sees its own format in the state `opening`, so it discards the database
 * and rebuilds it from the log.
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
