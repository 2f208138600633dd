import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { NO_SECRET } from '../../auth/secret.ts';

/** What a node has been given to authenticate with. `findSecret` has returned `secret`. */
export type GivenAccess = {
  readonly config: Pick<Config, 'access'>;
  readonly secret?: string | undefined;
};

/** Returns the options with which the client library authenticates as a node of the cluster. */
export function nodeCredentials({ config: { access }, secret }: GivenAccess): {
  readonly keys?: string;
  readonly secret?: string;
} {
  if (secret !== undefined || access.keys === '') return { secret: secret ?? NO_SECRET };
  return { keys: join(access.keys, 'cluster.key_secret') };
}
