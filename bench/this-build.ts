import { cpSync, existsSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Harness } from '../lib/cli/bench/harness.ts';

export const THIS_BUILD = fileURLToPath(new URL('../..', import.meta.url));
export const CONTROL = 'control';

/** An unbundled build has no `dist/chunks`. */
const COPIED = ['package.json', 'dist/chunks', 'dist/config', 'dist/lib', 'dist/streams'];
const LINKED = ['config', 'lib', 'node_modules'];

/**
 * Returns the path of the control, which is a second copy of this build. The ratio between the two
 * shows the noise of a comparison. The code is really copied, because a process that imports both
 * client libraries must compile and warm up each separately, as it does for any other build.
 */
export function createControl({ directory }: Pick<Harness, 'directory'>): string {
  const control = join(directory, 'builds', CONTROL);
  if (existsSync(control)) return control;
  const filter = (path: string): boolean => !/\.(?:map|d\.ts)$/.test(path);
  for (const path of COPIED.filter((it) => existsSync(join(THIS_BUILD, it)))) {
    cpSync(join(THIS_BUILD, path), join(control, path), { recursive: true, filter });
  }
  for (const path of LINKED) symlinkSync(join(THIS_BUILD, path), join(control, path), 'junction');
  return control;
}
