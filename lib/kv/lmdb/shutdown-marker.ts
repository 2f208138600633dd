import { rmSync, writeFileSync } from 'node:fs';
import { readFile as readPath } from 'node:fs/promises';
import { join } from 'node:path';
import type { Disk } from '../../storage/fs/disk.ts';
import { overwriteFile, readFile, replaceFile } from '../../storage/fs/files.ts';
import { readOnlyDisk, removeFile } from '../../storage/fs/node-disk.ts';
import { isNoSpaceError } from '../../storage/space/volume.ts';
import { attempt } from '../../util/attempt.ts';

/** Records the format of the database file and how it was last closed. */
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

/**
 * The marker is JSON, but its name has no extension. Every start rewrites it, and file watchers such
 * as nodemon restart a program whenever a `.json` file changes.
 */
export const MARKER_NAME = 'shutdown-marker';
/** The file in which releases up to 0.4 store the marker. It now holds `REDIRECT`. */
export const STAMP_NAME = 'stamp.json';
/** Older releases use the same name, so each release removes what another has left behind. */
export const TEMPORARY_NAME = `${STAMP_NAME}.new`;

/**
 * The constant content of `stamp.json`. The file `MARKER_NAME` is valid only while it is in place.
 *
 * Releases since 0.5 compare the whole text, so it must not change. An earlier one finds its own format in
 * the state `opening`, so it rebuilds the database from the log. It also replaces or removes
 * `stamp.json`, which invalidates the marker that it does not know about.
 */
const REDIRECT = JSON.stringify({
  see: MARKER_NAME,
  ...[2, 3, 4].reduceRight<object>((now, format) => ({ format, state: 'opening', now }), {
    format: 5,
    state: 'opening',
  }),
});

/**
 * @returns null if there is no marker, and an error message if it is corrupt.
 * @throws {StorageError} IO.
 */
export async function readMarker(disk: Disk): Promise<ShutdownMarker | string | null> {
  const stamp = await readFile(disk, STAMP_NAME);
  const [name, bytes] = isRedirect(stamp)
    ? [MARKER_NAME, await readFile(disk, MARKER_NAME)]
    : [STAMP_NAME, stamp];
  return bytes && (parseMarker(String(bytes)) ?? `${name} is corrupt`);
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
  const marker = attempt<unknown>(() => JSON.parse(text));
  if (typeof marker !== 'object' || marker === null) return null;
  const { boot, mount } = marker as Record<string, unknown>;
  // In `stamp.json`, the real marker is nested under `now`, inside one marker per older format.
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
 * Stores the marker durably. An existing one is overwritten in place. That is safe, because a torn
 * marker either keeps its old state, has the new one, or is corrupt, which causes a rebuild.
 *
 * If a missing file does not fit on the disk, the database is left without a marker, so the next
 * start rebuilds it.
 */
export async function writeMarker(disk: Disk, marker: ShutdownMarker): Promise<void> {
  const text = JSON.stringify(marker);
  const exists = (await disk.list()).includes(MARKER_NAME);
  if (exists) await overwriteFile(disk, MARKER_NAME, text);
  try {
    if (!exists) await replaceFile(disk, MARKER_NAME, TEMPORARY_NAME, text);
    // The redirect comes second, so that it never makes an outdated marker valid.
    if (!isRedirect(await readFile(disk, STAMP_NAME)))
      await replaceFile(disk, STAMP_NAME, TEMPORARY_NAME, REDIRECT);
  } catch (error) {
    if (!isNoSpaceError(error)) throw error;
    await discardMarker(disk.path);
    await disk.syncDirectory();
  }
}

/** Removes the marker from either file, even if it is unreadable. An intact redirect stays. */
export async function discardMarker(directory: string): Promise<void> {
  await removeFile(join(directory, MARKER_NAME));
  const stamp = await readFile(readOnlyDisk(directory), STAMP_NAME).catch(() => null);
  if (!isRedirect(stamp)) await removeFile(join(directory, STAMP_NAME));
}

function isRedirect(stamp: Buffer | null): boolean {
  return stamp?.toString().trimEnd() === REDIRECT;
}

/** The file in which a process that found the database damaged leaves the cause for the next one. */
export const DAMAGE_NAME = 'damage';

/** Removes the shutdown marker, which makes the next start rebuild the database, and records why. */
export function recordDamage(directory: string, cause: string): void {
  try {
    rmSync(join(directory, MARKER_NAME), { force: true });
    writeFileSync(join(directory, DAMAGE_NAME), cause, { mode: 0o600 });
  } catch {
    // The caller is about to throw an error that reports the damage anyway.
  }
}

/** Explains a missing marker. Older releases record no cause, and a full disk may prevent it. */
export async function describeDamage(directory: string): Promise<string> {
  const cause = await readPath(join(directory, DAMAGE_NAME), 'utf8').catch(() => '');
  if (cause !== '') return `the previous process found it damaged: ${cause}`;
  return 'its shutdown marker is missing, which a process removes when it finds the database damaged';
}
