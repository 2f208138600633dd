import { copyFileSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Copies the directory of a node that runs in this process. The thread pool may rename or remove a
 * file between the listing and its copy, which makes `cpSync` throw.
 */
export function copyRunningDirectory(from: string, to: string, copyFile = copyFileSync): void {
  mkdirSync(to, { recursive: true, mode: statSync(from).mode });
  const seen = new Set<string>();
  const listUnseen = () =>
    readdirSync(from, { withFileTypes: true }).filter(({ name }) => !seen.has(name));
  // A renamed file appears in the next listing under its new name.
  for (let entries = listUnseen(); entries.length > 0; entries = listUnseen()) {
    for (const entry of entries) {
      seen.add(entry.name);
      const [source, target] = [join(from, entry.name), join(to, entry.name)];
      try {
        if (entry.isDirectory()) copyRunningDirectory(source, target, copyFile);
        else copyFile(source, target);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      }
    }
  }
}
