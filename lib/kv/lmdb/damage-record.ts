import { rmSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MARKER_NAME } from './shutdown-marker.ts';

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
  const cause = await readFile(join(directory, DAMAGE_NAME), 'utf8').catch(() => '');
  if (cause !== '') return `the previous process found it damaged: ${cause}`;
  return 'its shutdown marker is missing, which a process removes when it finds the database damaged';
}
