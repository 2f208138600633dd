import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { generateSecret } from '../lib/auth/secret.ts';

/** Whether a built checkout knows `RAFTMQ_SECRET`. Up to 0.9.0, the commands reject the variable. */
export function supportsSecret(checkout: string): boolean {
  return existsSync(join(checkout, 'dist/lib/auth/secret.js'));
}

/** Returns the value of `RAFTMQ_SECRET` for the nodes of a build, or undefined if it takes none. */
export function chooseSecret(checkout: string, isOpen: boolean): string | undefined {
  if (!supportsSecret(checkout)) return undefined;
  return isOpen ? 'none' : generateSecret();
}
