import { statSync } from 'node:fs';

/**
 * The interval at which the token file and the certificate are checked. Unlike `fs.watch`, polling
 * notices a replaced symbolic link, which is how Kubernetes updates a secret.
 */
export const RELOAD_INTERVAL_MS = 1000;

/** Returns a string that changes when the file is written, replaced or removed. */
export function readFileVersion(path: string): string {
  try {
    const { ino, nlink, size, ctimeMs, mtimeMs } = statSync(path);
    return `${ino} ${nlink} ${size} ${ctimeMs} ${mtimeMs}`;
  } catch (error) {
    return String((error as NodeJS.ErrnoException).code);
  }
}
