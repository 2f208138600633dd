import type { Disk } from '../../storage/fs/disk.ts';
import { readFile, replaceFile } from '../../storage/fs/files.ts';

/** What is known about an image of the database without opening it. */
export type ImageStamp = {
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

export const STAMP_NAME = 'stamp.json';
export const TEMPORARY_NAME = `${STAMP_NAME}.new`;

/**
 * @returns null if there is none, and a sentence if it is damaged.
 * @throws {StorageError} IO.
 */
export async function readStamp(disk: Disk): Promise<ImageStamp | string | null> {
  const bytes = await readFile(disk, STAMP_NAME);
  return bytes && (parseStamp(String(bytes)) ?? `${STAMP_NAME} is damaged`);
}

/**
 * Layouts of the tables that this program reads. Format 3 has a journal beside the keys (`SpreadTable`), format 4
 * drafts in it (`Drafts`); a database without them is the same in all. Older ones are not converted: the image is
 * rebuilt from the log.
 */
const OLDER_FORMATS: readonly unknown[] = [2, 3];
export const FORMAT = 4;

function parseStamp(text: string): ImageStamp | null {
  let stamp: unknown;
  try {
    stamp = JSON.parse(text);
  } catch {
    // Not JSON is as good as JSON that is no stamp.
    return null;
  }
  if (typeof stamp !== 'object' || stamp === null) return null;
  const { boot, mount } = stamp as Record<string, unknown>;
  let told = stamp as Record<string, unknown>;
  while (isOlder(told['format']) && typeof told['now'] === 'object' && told['now']) {
    told = told['now'] as Record<string, unknown>;
  }
  const { format } = told;
  const state = STATES.find((known) => known === told['state']);
  if (!Number.isSafeInteger(format) || !state) return null;
  return { format: format as number, boot: textOrNull(boot), mount: textOrNull(mount), state };
}

/** Whether a database of that format is read as well. */
export function isOlder(format: unknown): boolean {
  return OLDER_FORMATS.includes(format);
}

function textOrNull(value: unknown): string | null {
  return typeof value === 'string' ? value : null;
}

/**
 * Replaces the stamp; durable when it resolves. A program that knows only an older format is told that its database may
 * have been the death of a process: so it makes another from the log, and a node can go back to that program. What
 * counts for later ones stands under `now`.
 */
export async function writeStamp(disk: Disk, { boot, mount, ...stamp }: ImageStamp): Promise<void> {
  const told = OLDER_FORMATS.reduceRight<object>((now, format) => {
    return { format, state: 'opening', now };
  }, stamp);
  await replaceFile(disk, STAMP_NAME, TEMPORARY_NAME, JSON.stringify({ boot, mount, ...told }));
}
