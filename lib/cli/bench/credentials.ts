import { findSecret } from '../../auth/secret.ts';
import { ClientAuth, type ClientDialStrategy } from '../../client/platform/auth.ts';
import type { BenchWorkload } from './workload.ts';

/** Returns the CURVE options for a plain socket. They are empty if the cluster is open. */
export function findSocketCredentials({
  keyFile,
  secret,
}: Pick<BenchWorkload, 'keyFile' | 'secret'> = {}): ClientDialStrategy['credentials'] {
  // Until a handshake fails, the credentials are the same for every endpoint.
  return new ClientAuth({ keys: keyFile, secret: findSecret(secret) }).strategyFor('').credentials;
}
