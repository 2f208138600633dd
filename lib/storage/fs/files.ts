import { statSync } from 'node:fs';
import type { Disk, DiskFile } from './disk.ts';

export function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}

/** Opens a file, runs `work` on it and closes it. */
export async function withFile<T>(
  disk: Disk,
  name: string,
  work: (file: DiskFile) => Promise<T>,
): Promise<T> {
  const file = await disk.open(name);
  try {
    return await work(file);
  } finally {
    await file.close();
  }
}

/** Reads a whole file, or returns null if it does not exist. */
export async function readFile(disk: Disk, name: string): Promise<Buffer | null> {
  if (!(await disk.list()).includes(name)) return null;
  return withFile(disk, name, async (file) => file.read(0, await file.size()));
}

/**
 * Replaces a file atomically by renaming `temporary`. A crash leaves either the old or the new
 * content.
 */
export async function replaceFile(
  disk: Disk,
  name: string,
  temporary: string,
  text: string,
): Promise<void> {
  if ((await disk.list()).includes(temporary)) await disk.remove(temporary);
  const file = await disk.create(temporary);
  try {
    file.write(0, [Buffer.from(`${text}\n`)]);
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, name);
  await disk.syncDirectory();
}

/**
 * Overwrites a short text file in place, which needs no free space. The text is padded with spaces to
 * the size of the file. A crash may leave a mix of the old and the new content.
 */
export function overwriteFile(disk: Disk, name: string, text: string): Promise<void> {
  return withFile(disk, name, async (file) => {
    file.write(0, [Buffer.from(`${text.padEnd((await file.size()) - 1)}\n`)]);
    await file.sync();
  });
}
