import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const REMOVE_ATTEMPTS_MAX = 50;

/** Creates a temporary directory that is removed when the test ends. */
export function temporaryDirectory(t: { teardown(cleanup: () => void): void }): string {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-'));
  t.teardown(() => removeDirectory(directory));
  return directory;
}

/**
 * Removes a directory in which a node may still be creating files. The option `maxRetries` does not
 * help with that, because it does not list the directory again.
 */
export function removeDirectory(directory: string): void {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return rmSync(directory, { recursive: true, force: true });
    } catch (error) {
      const isRefilled = (error as NodeJS.ErrnoException).code === 'ENOTEMPTY';
      if (!isRefilled || attempt === REMOVE_ATTEMPTS_MAX) throw error;
    }
  }
}
