import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Creates a temporary directory that is removed when the test ends. */
export function temporaryDirectory(t: { teardown(cleanup: () => void): void }): string {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true, maxRetries: 10 }));
  return directory;
}
