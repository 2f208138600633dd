/** The entry point `raftmq/http`, which runs the HTTP gateway in an application's own server. */
import '../util/require-node.ts';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Client } from '../client/client.ts';
import { adaptLogger, createStderrLogger, LEVELS } from '../util/application-logger.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { describeValue } from '../util/describe-value.ts';
import type { Logger } from '../util/logger.ts';
import { Gateway } from './gateway.ts';
import { isForGateway } from './routes/router.ts';

export type { Logger };

/** The options of `createHttpHandler`. */
export type HttpHandlerOptions = {
  /** The path of the file that `raftmq tokens` writes. Changes to it need no restart. */
  readonly tokens: string;
  /** Receives the audit log and errors. It may be a pino logger. The default is standard error. */
  readonly logger?: Logger | undefined;
};

/** A request listener for `node:http`, which is also middleware for Express. */
export type HttpHandler = {
  /**
   * Serves a request. If `next` is given, it receives the requests for paths outside `/v1/`, and those that
   * have neither a route nor a token of the gateway.
   */
  (request: IncomingMessage, response: ServerResponse, next?: () => void): void;
  /**
   * Refuses new requests, ends streams and waiting takes, and waits for the other requests. Call it
   * before you close the server and the client.
   */
  close(): Promise<void>;
};

const LOG_CONFIG = { log: { level: 'info', format: 'pretty' } } as const;

/**
 * Creates a handler that offers keys, queues and channels to the holders of tokens. It has no
 * `/livez` or `/readyz`. The client needs the role `write`, and `rawValues` for `?typed` to be exact.
 * @throws {ConfigError} If an option is invalid, or the token file cannot be read.
 */
export function createHttpHandler(client: Client, options: HttpHandlerOptions): HttpHandler {
  const problem = findProblem(client, Object(options));
  if (problem !== null) throwConfigError(`createHttpHandler: ${problem}`);
  const logger = options.logger
    ? adaptLogger(options.logger, LOG_CONFIG, null)
    : createStderrLogger(LOG_CONFIG, null);
  const gateway = new Gateway(client, options.tokens, logger);
  const handle = (request: IncomingMessage, response: ServerResponse, next?: () => void): void => {
    if (typeof response?.writeHead !== 'function') {
      throw new TypeError(
        'the gateway needs the objects of node:http; with Fastify, pass request.raw and reply.raw',
      );
    }
    if (typeof next === 'function' && !isForGateway(request)) next();
    else gateway.handle(request, response);
  };
  return Object.assign(handle, { close: () => gateway.close() });
}

function findProblem(
  client: unknown,
  { tokens, logger, ...others }: HttpHandlerOptions,
): string | null {
  if (!(client instanceof Client)) {
    return `client must be the result of connect(), or node.client, but it is ${describeValue(client)}`;
  }
  // The value is not shown, because it may be a list of tokens.
  if (typeof tokens !== 'string' || tokens === '') {
    return 'the option tokens must be the path of the file that raftmq tokens add writes';
  }
  if (logger !== undefined && !LEVELS.every((level) => typeof logger?.[level] === 'function')) {
    return `logger must have the methods ${LEVELS.join(', ')}`;
  }
  const [unknown] = Object.keys(others);
  return unknown === undefined
    ? null
    : `unknown option ${unknown}; the options are tokens and logger`;
}
