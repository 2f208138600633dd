/** The HTTP server of `raftmq gateway`. It bounds the connections, and the gateway bounds the requests. */

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { setDefaultHighWaterMark } from 'node:stream';
import { createSecureContext } from 'node:tls';
import type { Gateway } from '../../gateway/gateway.ts';
import { GATEWAY_CAPACITY, TRANSFER_MS_MAX } from '../../gateway/limits.ts';
import { ProblemLog, RELOAD_INTERVAL_MS, readFileVersion } from '../../gateway/reload.ts';
import { readTarget } from '../../gateway/routes/router.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { withoutBrackets } from '../../util/endpoint.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';

export type ListenOptions = {
  readonly host: string;
  readonly port: number;
  readonly certificate: CertificateFiles | null;
};

const SERVER_OPTIONS = {
  handshakeTimeout: TRANSFER_MS_MAX / 2,
  headersTimeout: TRANSFER_MS_MAX / 2,
  requestTimeout: 2 * TRANSFER_MS_MAX,
  connectionsCheckingInterval: 1000,
  // Load balancers reuse an idle connection for 60 s, and report an error if it closes first.
  keepAliveTimeout: 75_000,
};

/** No limit counts what each connection buffers below this mark. The default is four times as much. */
const HIGH_WATER_MARK = 16 << 10;

/** @throws {ConfigError} if the address or the certificate is unusable. */
export async function listen(
  gateway: Gateway,
  { host, port, certificate }: ListenOptions,
  logger: Logger,
): Promise<Server> {
  // The option `highWaterMark` of a server does not reach its TLS sockets.
  setDefaultHighWaterMark(false, HIGH_WATER_MARK);
  const certificateLog = new ProblemLog(logger, 'certificate');
  const server: Server = certificate
    ? createSecureServer(certificate, logger, certificateLog)
    : createServer(SERVER_OPTIONS);
  server.maxConnections = 2 * GATEWAY_CAPACITY.requests;
  const serve = (request: IncomingMessage, response: ServerResponse): void => {
    const probe = /^\/(livez|readyz)(?:\?|$)/.exec(readTarget(request))?.[1];
    if (probe === undefined) gateway.handle(request, response);
    else void serveProbe(gateway, certificateLog, probe, response);
  };
  server.on('request', serve);
  server.on('checkContinue', (request, response) => {
    // The caller is asked for its body only if the gateway begins to read it.
    request.once('resume', () => response.headersSent || response.writeContinue());
    serve(request, response);
  });
  server.listen({
    port,
    backlog: GATEWAY_CAPACITY.requests,
    ...(host !== '*' && { host: withoutBrackets(host) }),
  });
  await once(server, 'listening').catch(({ message }: Error) =>
    throwConfigError(
      `cannot listen on ${host}:${port}: ${message}; choose another address with --listen`,
    ),
  );
  const limited = rateLimited(logger, { by: [] });
  server.on('error', ({ message }) => limited.error('gateway.failed', { reason: message }));
  server.on('drop', () => {
    const reason = `${server.maxConnections} connections are open; run more gateways`;
    limited.error('gateway.failed', { reason });
  });
  const url = `${certificate ? 'https' : 'http'}://${host}:${(server.address() as AddressInfo).port}`;
  logger.info('gateway.listening', { url });
  return server;
}

async function serveProbe(
  gateway: Gateway,
  certificateLog: ProblemLog,
  probe: string,
  response: ServerResponse,
): Promise<void> {
  const problem =
    probe === 'readyz' ? (gateway.findProblem() ?? (await gateway.findKeyProblem())) : null;
  // A caller without a token must not keep a connection.
  response.writeHead(problem === null ? 200 : 503, {
    'Content-Type': 'text/plain',
    Connection: 'close',
  });
  // All gateways have the same files, so a failed probe would take all of them out of service.
  const lines = [problem ?? 'ok'];
  if (probe === 'readyz' && gateway.hasInvalidTokens)
    lines.push('warning: the token file has invalid entries; see the log');
  if (probe === 'readyz' && certificateLog.hasProblem)
    lines.push('warning: the gateway cannot restart with its certificate files; see the log');
  response.end(lines.join('\n'));
}

type CertificateFiles = { readonly cert: string; readonly key: string };

/** Creates an HTTPS server that picks up a renewed certificate. */
function createSecureServer(
  files: CertificateFiles,
  logger: Logger,
  problemLog: ProblemLog,
): Server {
  const readVersion = (): string => [files.cert, files.key].map(readFileVersion).join();
  let version = readVersion();
  const server = createHttpsServer({ ...SERVER_OPTIONS, ...readCertificate(files) });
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
      'they must be a PEM certificate and its unencrypted private key, ' +
      'and an RSA key needs at least 2048 bits',
  );
}
