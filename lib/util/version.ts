import { readFileSync } from 'node:fs';

export function version(): string {
  // Compiled files are one folder deeper than their sources: dist/lib/kit.
  const manifest = new URL('../../../package.json', import.meta.url);
  return (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version;
}
