import { readFileSync } from 'node:fs';

export function version(): string {
  // The path is relative to the compiled file in dist/lib/util.
  const manifest = new URL('../../../package.json', import.meta.url);
  return (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version;
}
