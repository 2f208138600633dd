import { readFileSync, realpathSync } from 'node:fs';

/**
 * Returns the files that are bind-mounted by themselves, as with `docker run -v FILE:FILE`. Such a mount
 * keeps showing the old file after the host has replaced or deleted it. Only Linux reports its mounts.
 */
export function findMountedFiles(paths: readonly string[]): readonly string[] {
  try {
    const lines = readFileSync('/proc/self/mountinfo', 'utf8').split('\n');
    const mountPoints = new Set(lines.map((line) => unescapeOctal(line.split(' ')[4] ?? '')));
    return paths.filter((path) => mountPoints.has(realpathSync(path)));
  } catch {
    return [];
  }
}

function unescapeOctal(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
}
