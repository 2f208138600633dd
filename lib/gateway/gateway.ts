import type { IncomingMessage, ServerResponse } from 'node:http';
import { resolve } from 'node:path';
import type { Client } from '../client/client.ts';
import { clientErrorReply } from '../client/common/error.ts';
import { describeException } from '../util/describe-exception.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import { clearInterval, setInterval } from '../util/real-timers.ts';
import { type Token, Tokens } from './access/tokens.ts';
import { Call } from './call.ts';
import { ClusterLimits } from './cluster-limits.ts';
import { HttpError, HUNG_UP, rejection, toHttpError } from './errors.ts';
import { BACKLOG_SHARE, type Capacity, GATEWAY_CAPACITY, Usage } from './limits.ts';
import { ParseQueue } from './parse-queue.ts';
import { RELOAD_INTERVAL_MS } from './reload.ts';
import { Responder } from './responder.ts';
import type { Services } from './routes/context.ts';
import { route } from './routes/router.ts';
import { Takes } from './routes/takes.ts';
import { Streams } from './streams/streams.ts';

/** Kubernetes waits one second for a probe. */
const PROBE_TIMEOUT_MS = 500;
const STOPPING = rejection(
  'SHUTTING_DOWN',
  'the gateway is stopping; retry, or use another gateway',
);
const BUSY = rejection(
  'BUSY',
  'too many requests and streams are in flight; retry with backoff, and open fewer at once',
);
/** The exception may have been thrown after the cluster applied the request. */
const BUG = new HttpError(
  clientErrorReply('INTERNAL_ERROR', 'the gateway failed; report this bug with its log', 'unknown'),
);

/**
 * Serves HTTP requests through an ordinary client (docs/http-gateway.md).
 *
 *     token ─► capacity ─► route ─► body ─► parse ─► grants ─► audit log ─► cluster ─► reply
 */
export class Gateway {
  readonly #services: Services;
  readonly #tokens: Tokens;
  readonly #limitedLogger: Logger;
  readonly #calls = new Map<Call, Promise<void>>();
  readonly #timer: NodeJS.Timeout;
  #isClosed = false;

  /** @throws {ConfigError} if the token file is unreadable or invalid. */
  constructor(
    client: Client,
    tokenFile: string,
    logger: Logger,
    capacity: Capacity = GATEWAY_CAPACITY,
  ) {
    this.#tokens = new Tokens(resolve(tokenFile), new Usage(capacity), logger);
    this.#limitedLogger = rateLimited(logger, { by: ['token', 'status'] });
    const limits = new ClusterLimits(client);
    this.#services = {
      client,
      logger,
      limits,
      tokens: this.#tokens,
      parseQueue: new ParseQueue(),
      takes: new Takes(client, limits, this.#limitedLogger),
      streams: new Streams(client, capacity.bytes * BACKLOG_SHARE),
    };
    this.#timer = setInterval(() => this.#checkTokens(), RELOAD_INTERVAL_MS).unref();
  }

  /** Returns why the gateway cannot serve requests, or null. */
  findProblem(): string | null {
    if (this.#isClosed) return 'the gateway is stopping';
    if (!this.#tokens.isReadable) return 'the token file is unreadable';
    return this.#services.client.state === 'ready'
      ? null
      : 'the gateway cannot reach a leader; its log says why';
  }

  get hasInvalidTokens(): boolean {
    return this.#tokens.hasInvalidEntries;
  }

  /** Returns why the gateway's role cannot serve the grants of its tokens, or null. */
  async findKeyProblem(): Promise<string | null> {
    if (!this.#tokens.grantsWrites) return null;
    const { limits } = this.#services;
    // `findProblem` reports an outage. After a slow reply, the last known role applies.
    await limits.read(PROBE_TIMEOUT_MS).catch(() => {});
    return limits.keyRole === 'read'
      ? 'the gateway has the role read, but its tokens may write; give it a RAFTMQ_SECRET or --keys of the role write'
      : null;
  }

  handle(request: IncomingMessage, response: ServerResponse): void {
    const responder = new Responder(request, response);
    let token: Token | null = null;
    try {
      if (this.#isClosed) throw STOPPING;
      token = this.#tokens.authenticate(request.headers.authorization);
      if (!token.usage.hasRoom('requests')) throw BUSY;
      const call = new Call(token, responder);
      this.#calls.set(call, this.#serve(call));
    } catch (error) {
      // A caller without a token must not keep a connection.
      if (token === null) response.shouldKeepAlive = false;
      this.#sendError(responder, token, error);
    }
  }

  /** Refuses new requests, ends streams and waiting takes, and waits for the other requests. */
  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#timer);
    for (const call of this.#calls.keys()) {
      call.responder.response.shouldKeepAlive = false;
      call.interrupt(STOPPING);
    }
    await Promise.all(this.#calls.values());
  }

  async #serve(call: Call): Promise<void> {
    const ended = call.responder.ended.then(() => call.interrupt(HUNG_UP));
    try {
      await route(this.#services, call);
    } catch (error) {
      this.#sendError(call.responder, call.token, error);
    }
    await ended;
    call.end();
    this.#calls.delete(call);
  }

  #sendError(responder: Responder, token: Token | null, cause: unknown): void {
    const error = toHttpError(cause) ?? BUG;
    const { status, message: reason } = error;
    const fields = { token: token?.name ?? null, ...responder.describeOrigin() };
    const concernsOperator = status === 401 || status === 403 || status >= 500;
    if (error === BUG)
      this.#limitedLogger.error('gateway.failed', { ...fields, ...describeException(cause) });
    else if (concernsOperator && error !== HUNG_UP && error !== STOPPING) {
      this.#limitedLogger.warn('gateway.error', { ...fields, status, reason });
    }
    responder.sendError(error);
  }

  #checkTokens(): void {
    if (this.#services.client.state === 'closed') return void this.close();
    this.#tokens.reload();
    for (const call of this.#calls.keys()) {
      if (!this.#tokens.isCurrent(call.token))
        call.interrupt(this.#tokens.explainOutdated(call.token));
    }
  }
}
