import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer, type Server, type ServerOptions } from 'node:https';
import { createSecureContext } from 'node:tls';
import { RELOAD_INTERVAL_MS, readFileVersion } from '../../gateway/file-version.ts';
import type { ProblemLog } from '../../gateway/problem-log.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import type { Logger } from '../../util/logger.ts';

export type CertificateFiles = { readonly cert: string; readonly key: string };

/** Creates an HTTPS server that picks up a renewed certificate. */
export function createSecureServer(
  files: CertificateFiles,
  options: ServerOptions,
  logger: Logger,
  problemLog: ProblemLog,
): Server {
  const readVersion = (): string => [files.cert, files.key].map(readFileVersion).join();
  let version = readVersion();
  const server = createServer({ ...options, ...readCertificate(files) });
  const reload = (): void => {
    const previous = version;
    version = readVersion();
    if (version === previous) return problemLog.update();
    try {
      server.setSecureContext(readCertificate(files));
      problemLog.update(null);
      logger.info('gateway.reloaded', { path: files.cert });
    } catch (error) {
      problemLog.update((error as Error).message);
    }
  };
  const timer = setInterval(reload, RELOAD_INTERVAL_MS).unref();
  return server.once('close', () => clearInterval(timer));
}

function readCertificate(files: CertificateFiles): { readonly cert: Buffer; readonly key: Buffer } {
  let problem = 'the key belongs to another certificate';
  try {
    const [cert, key] = [readFileSync(files.cert), readFileSync(files.key)];
    createSecureContext({ cert, key });
    // OpenSSL accepts a key of another type than the certificate's, and then fails every handshake.
    if (new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) return { cert, key };
  } catch (error) {
    problem = (error as Error).message;
  }
  return throwConfigError(
    `cannot use --tls-cert ${files.cert} with --tls-key ${files.key}: ${problem}; ` +
      'they must be a PEM certificate and its unencrypted private key',
  );
}
