import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { temporaryDirectory } from './temporary.ts';

export const HAS_OPENSSL = !spawnSync('openssl', ['version']).error;

const REQUEST = 'req -x509 -nodes -subj /CN=gateway -addext subjectAltName=IP:127.0.0.1 -newkey';

/** Creates a self-signed certificate for 127.0.0.1, and returns the paths of its files. */
export function createCertificate(t: ExecutionContext, keyType = 'ed25519') {
  const directory = temporaryDirectory(t);
  const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
  const args = [...REQUEST.split(' '), keyType, '-out', cert, '-keyout', key];
  execFileSync('openssl', args, { stdio: 'ignore' });
  return { cert, key };
}
