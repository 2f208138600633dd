/** The HTTP server of `raftmq gateway`. It bounds the connections, and the gateway bounds the requests. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Gateway } from '../../gateway/gateway.ts';
import { GATEWAY_CAPACITY, TRANSFER_MS_MAX } from '../../gateway/limits.ts';
import { ProblemLog } from '../../gateway/problem-log.ts';
import { readTarget } from '../../gateway/routes/router.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { withoutBrackets } from '../../util/endpoint.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import { type CertificateFiles, createSecureServer } from './certificate.ts';

export type ListenOptions = {
  readonly host: string;
  readonly port: number;
  readonly certificate: CertificateFiles | null;
};

type Context = { readonly gateway: Gateway; readonly certificateLog: ProblemLog };

const SERVER_OPTIONS = {
  handshakeTimeout: TRANSFER_MS_MAX / 2,
  headersTimeout: TRANSFER_MS_MAX / 2,
  requestTimeout: 2 * TRANSFER_MS_MAX,
  connectionsCheckingInterval: 1000,
  // Load balancers reuse an idle connection for 60 s, and report an error if it closes first.
  keepAliveTimeout: 75_000,
};

/** @throws {ConfigError} if the address or the certificate is unusable. */
export async function listen(
  gateway: Gateway,
  { host, port, certificate }: ListenOptions,
  logger: Logger,
): Promise<Server> {
  const certificateLog = new ProblemLog(logger, 'certificate');
  const context = { gateway, certificateLog };
  const server: Server = certificate
    ? createSecureServer(certificate, SERVER_OPTIONS, logger, certificateLog)
    : createServer(SERVER_OPTIONS);
  server.maxConnections = 2 * GATEWAY_CAPACITY.requests;
  server.on('request', (request, response) => serve(context, request, response));
  server.on('checkContinue', (request, response) => {
    // The caller is asked for its body only if the gateway begins to read it.
    request.once('resume', () => response.headersSent || response.writeContinue());
    serve(context, request, response);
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

function serve(context: Context, request: IncomingMessage, response: ServerResponse): void {
  const probe = /^\/(livez|readyz)(?:\?|$)/.exec(readTarget(request))?.[1];
  if (probe === undefined) return context.gateway.handle(request, response);
  void serveProbe(context, probe, response);
}

async function serveProbe(
  { gateway, certificateLog }: Context,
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
