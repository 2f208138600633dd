import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';

/** Returns the options with which the client library authenticates as a node of the cluster. */
export function nodeCredentials({ keys, plain }: Config['access']): {
  readonly keys?: string;
  readonly plain?: boolean;
} {
  return keys === '' ? {} : { keys: join(keys, 'cluster.key_secret'), plain: plain !== 'never' };
}
