import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Settings } from './driver.ts';

export const CONTAINER_BYTES = 256 * 2 ** 20;

type Limits = { readonly memorySettings: (memoryBytes: number) => Settings };

/** Returns the settings that a node of this checkout chooses when its process may use 256 MiB. */
export async function findContainerSettings(checkout: string): Promise<Settings> {
  const path = resolve(checkout, 'dist/lib/server/startup/limits.js');
  const limits: Limits = await import(pathToFileURL(path).href);
  return limits.memorySettings(CONTAINER_BYTES);
}
