import { readFileSync, realpathSync } from 'node:fs';

/**
 * Returns the files that are bind-mounted by themselves, as with `docker run -v FILE:FILE`. Such a mount
 * keeps showing the old file after the host has replaced or deleted it. Only Linux reports its mounts.
 */
export function findMountedFiles(paths: readonly string[]): readonly string[] {
  return paths.filter((path) => readMountedName(path) !== null);
}

/**
 * Returns the name that a bind-mounted file has on the host, or null if it is not mounted by itself.
 * The name follows a rename, and ends with `//deleted` once the host has deleted or replaced the file.
 */
export function readMountedName(path: string): string | null {
  try {
    const target = realpathSync(path);
    // The fields of a mount are ID PARENT DEVICE ROOT POINT, and then its options.
    const source = readFileSync('/proc/self/mountinfo', 'utf8')
      .split('\n')
      .map((line) => line.split(' '))
      .findLast((fields) => unescapeOctal(fields[4] ?? '') === target)?.[3];
    return source?.match(/[^/]*(?:\/\/deleted)?$/)?.[0] ?? null;
  } catch {
    return null;
  }
}

function unescapeOctal(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
}
