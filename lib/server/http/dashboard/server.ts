import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Config } from '../../../../config/schema.ts';
import { NO_SECRET } from '../../../auth/secret.ts';
import { type Client, type ClientOptions, connect } from '../../../client/client.ts';
import { ClientAuth } from '../../../client/platform/auth.ts';
import type {
  CommandTarget,
  DashboardMessage,
  NodeReport,
  TimelineUpdate,
} from '../../../protocol/dashboard-events.ts';
import { parseJobQuery, parseQueueQuery } from '../../../protocol/dashboard-query.ts';
import { TOKEN_HEADER } from '../../../protocol/dashboard-token-header.ts';
import type { DecodedEvent } from '../../../protocol/events.ts';
import { toJson } from '../../../protocol/msgpack/to-text.ts';
import { assert } from '../../../util/assert.ts';
import { toLocalEndpoint } from '../../../util/endpoint.ts';
import { DashboardLogins } from '../../access/dashboard-auth.ts';
import type { KeyringWatcher } from '../../access/keyring-watcher.ts';
import type { RaftContext } from '../../context.ts';
import type { Reporter } from '../../observability/reporter.ts';
import { sendJson } from '../server.ts';
import { ReportCollector } from './collector.ts';
import { findQueues, readJobs } from './job-reader.ts';
import { KeyReader } from './key-reader.ts';
import { redactTimeline } from './redact.ts';

const QUEUES_INTERVAL_MS = 1000;

/** What a browser may see: the state of the cluster, or after a login also the data. */
type AccessLevel = 'cluster' | 'keys';

const INVALID_LINK =
  'this login link was already used or has expired, or its node or its `raftmq start` has restarted';
/** The interval at which the member list and the browsers' permissions are rechecked. */
const CHECK_INTERVAL_MS = 400;
/** Limits open dashboards, so that HTTP connections remain for metrics and health checks. */
const MAX_BROWSERS = 24;
const BATCH_DELAY_MS = 50;
/** A browser with more unread data than this is disconnected, and then reconnects. */
const MAX_BUFFERED_BYTES = 8 << 20;

/**
 * Serves live data to the dashboard, whose browser code is in lib/dashboard. It subscribes to the
 * other nodes only while at least one browser is connected.
 *
 *     Reporter of each node ──PUB page.*──► ReportCollector ──server-sent events──► browsers
 *     client port of this node ───────────► KeyReader, readJobs ──replies─────────► browsers
 *     database of this node ──────────────► readQueues ───────server-sent events──► browsers
 */
export class DashboardServer {
  readonly #context: RaftContext;
  readonly #reporter: Reporter;
  readonly #logins: DashboardLogins;
  /** The endpoint and credentials for reading keys and subscribing to other nodes. */
  readonly #clientOptions: ClientOptions;
  readonly #target: CommandTarget;
  readonly #ownEventsEndpoint: string;
  readonly #queuePoll = { startedAt: Number.NEGATIVE_INFINITY, isReading: false, wasEmpty: true };
  /** The open event streams and their access levels. */
  readonly #browsers = new Map<ServerResponse, AccessLevel>();
  /** Events that are waiting to be sent to all browsers. */
  readonly #pending: DecodedEvent[] = [];
  /** The resources that exist only while a browser is connected. */
  #active: {
    readonly collector: ReportCollector;
    readonly client: Client;
    readonly reader: KeyReader;
    readonly timer: NodeJS.Timeout;
  } | null = null;

  constructor(context: RaftContext, { access, data, listen }: Config, keys: KeyringWatcher | null) {
    const { identity, endpoints, dashboardAuth: auth, reporter } = context;
    assert(
      auth !== undefined && reporter !== undefined,
      'the dashboard requires an HTTP address and a reporter',
    );
    this.#context = context;
    this.#reporter = reporter;
    this.#ownEventsEndpoint = toLocalEndpoint(endpoints.events, listen.host);
    this.#logins = new DashboardLogins(auth, data, keys);
    const needsData = keys?.hasOnlyOwnKey ?? false;
    this.#target = { endpoint: endpoints.client, needsKeys: access.keys !== '', needsData };
    this.#clientOptions = {
      endpoints: [toLocalEndpoint(endpoints.client, listen.host)],
      cluster: identity.cluster,
      secret: keys?.secret ?? NO_SECRET,
    };
  }

  /**
   * Handles `GET /live` (the event stream), `POST /look` (keys, queues or jobs) and `POST /session` (login).
   */
  handle(request: IncomingMessage, response: ServerResponse): void | Promise<void> {
    if (/^(?:cross|same)-site$/.test(`${request.headers['sec-fetch-site']}`)) {
      return sendJson(response, 401, { error: 'other websites may not use the dashboard' });
    }
    if (request.url?.startsWith('/live')) return this.#openStream(request, response);
    if (request.url?.startsWith('/look')) return this.#query(request, response);
    const session = this.#logins.logIn(readToken(request));
    if (session === null) return sendJson(response, 401, { error: INVALID_LINK });
    sendJson(response, 200, { session });
  }

  async close(): Promise<void> {
    for (const response of this.#browsers.keys()) this.#endStream(response);
    await this.#stop();
  }

  /**
   * Ends an event stream and removes it from `#browsers` immediately, because writing to an ended
   * response raises an uncaught error.
   */
  #endStream(response: ServerResponse): void {
    this.#browsers.delete(response);
    response.end();
  }

  #accessLevel(request: IncomingMessage): AccessLevel {
    return this.#logins.isLoggedIn(readToken(request)) ? 'keys' : 'cluster';
  }

  /** Returns whether a slot is free. A browser with a login takes the slot of one that has none. */
  #makeRoom(level: AccessLevel): boolean {
    if (this.#browsers.size < MAX_BROWSERS) return true;
    const [visitor] = [...this.#browsers].findLast(([, other]) => other === 'cluster') ?? [];
    if (level !== 'keys' || visitor === undefined) return false;
    this.#browsers.delete(visitor);
    // An orderly end would leave the connection open for as long as the visitor does not read.
    visitor.destroy();
    return true;
  }

  #openStream(request: IncomingMessage, response: ServerResponse): void {
    // If the browser disconnected while this module was loading, no `close` event frees its slot.
    if (request.socket.destroyed) return;
    const level = this.#accessLevel(request);
    if (request.method === 'HEAD') return void response.end();
    // A response that waits behind another one gets no `close` event either.
    if (response.socket === null) return void request.socket.destroy();
    if (!this.#makeRoom(level)) {
      return sendJson(response, 503, {
        error:
          `too many open dashboards on this node (limit ${MAX_BROWSERS}); close one, use ` +
          `another node${level === 'keys' ? '' : ', or log in with a link from `raftmq page`'}`,
      });
    }
    try {
      this.#start();
    } catch (error) {
      // The credentials may be in the middle of a rotation, or no socket may be available. The node
      // keeps running, and the browser retries.
      const reason = level === 'keys' ? (error as Error).message : 'log in to see the reason';
      return sendJson(response, 503, {
        error: `the dashboard cannot connect to its node: ${reason}`,
      });
    }
    response.writeHead(200, {
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store',
      'x-accel-buffering': 'no',
    });
    response.socket.setTimeout(0);
    response.socket.setNoDelay(true);
    response.on('close', () => {
      this.#browsers.delete(response);
      if (this.#browsers.size === 0) void this.#stop();
    });
    const { identity, version } = this.#context;
    const { node, cluster } = identity;
    const hello = { node, cluster, version, seesKeys: level === 'keys', target: this.#target };
    response.write(formatEvent({ hello }));
    this.#browsers.set(response, level);
  }

  async #query(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (this.#accessLevel(request) !== 'keys') {
      return sendJson(response, 403, {
        error: 'log in with a link from `raftmq page` to read data',
      });
    }
    if (!this.#active) return sendJson(response, 403, { error: 'open /live before reading data' });
    const params = new URL(request.url ?? '', 'http://node').searchParams;
    const { client } = this.#active;
    const [jobQuery, queueQuery] = [parseJobQuery(params), parseQueueQuery(params)];
    if (jobQuery) return sendJson(response, 200, await readJobs(client, jobQuery));
    if (queueQuery) return sendJson(response, 200, await findQueues(client, queueQuery));
    sendJson(response, 200, await this.#active.reader.query(params));
  }

  #start(): void {
    if (this.#active) return this.#active.collector.requestBacklogs();
    const auth = new ClientAuth({ secret: this.#clientOptions.secret });
    const collector = new ReportCollector(auth, (event) => {
      if (this.#pending.push(event) === 1) setTimeout(() => this.#flush(), BATCH_DELAY_MS).unref();
    });
    const timer = setInterval(() => this.#onTimer(), CHECK_INTERVAL_MS).unref();
    // This may be Raft's thread, so values stay encoded, and only their previews are decoded.
    const options = { follow: false, session: false, rawValues: true };
    const client = connect({ ...this.#clientOptions, ...options });
    this.#active = { collector, client, reader: new KeyReader(client), timer };
    this.#updateMembers(collector);
  }

  /** Subscribes to all members, and to this node even if it has been removed. */
  #updateMembers(collector: ReportCollector): void {
    const { identity } = this.#context;
    const others = this.#reporter.members.filter(({ id }) => id !== identity.node);
    collector.setMembers([{ id: identity.node, events: this.#ownEventsEndpoint }, ...others]);
  }

  async #stop(): Promise<void> {
    const active = this.#active;
    if (!active) return;
    this.#active = null;
    clearInterval(active.timer);
    active.collector.setMembers([]);
    await active.client.close();
  }

  #flush(): void {
    const events = this.#pending.splice(0);
    const texts: Partial<Record<AccessLevel, string>> = {};
    for (const [response, level] of this.#browsers) {
      texts[level] ??= events.map((event) => formatEvent(toMessage(event, level))).join('');
      writeOrDisconnect(response, texts[level]);
    }
  }

  /**
   * Reads the queues at most once per second, however many browsers are connected. It sends nothing while
   * they cannot be read, and the browsers then mark the last listing as old.
   */
  async #pollQueues(): Promise<void> {
    const { readQueues, clock } = this.#context;
    const poll = this.#queuePoll;
    if (!readQueues || poll.isReading || clock.now() - poll.startedAt < QUEUES_INTERVAL_MS) return;
    poll.startedAt = clock.now();
    poll.isReading = true;
    const overview = await readQueues();
    poll.isReading = false;
    if (overview === null || (overview.count === 0 && poll.wasEmpty)) return;
    const { count, busiest } = overview;
    poll.wasEmpty = count === 0;
    const text = formatEvent({ queues: { count, rows: busiest } });
    // Queue names are user data, so they need the same access as keys.
    for (const [response, level] of this.#browsers) {
      if (level === 'keys') writeOrDisconnect(response, text);
    }
  }

  #onTimer(): void {
    if (this.#active) this.#updateMembers(this.#active.collector);
    for (const [response, level] of this.#browsers) {
      // The session may have expired, or its client key may have been revoked.
      if (this.#accessLevel(response.req) !== level) this.#endStream(response);
      // Send a comment as a keep-alive, because the browser treats silence as a node failure.
      else response.write(':\n\n');
    }
    if ([...this.#browsers.values()].includes('keys')) void this.#pollQueues();
  }
}

/** Returns the token of a link or a session. Scripts may send it as a bearer token. */
function readToken({ headers }: IncomingMessage): string {
  const token = headers[TOKEN_HEADER] ?? headers.authorization?.split(' ')[1];
  return typeof token === 'string' ? token : '';
}

/** The serving node redacts the events, because only it knows what each browser may see. */
function toMessage({ topic, event }: DecodedEvent, level: AccessLevel): DashboardMessage {
  const { node } = event;
  const payload = event as unknown as NodeReport & TimelineUpdate;
  if (topic === 'page.report') return { node, report: payload };
  return { node, news: level === 'keys' ? payload : redactTimeline(payload) };
}

function writeOrDisconnect(response: ServerResponse, text: string): void {
  if (response.writableLength > MAX_BUFFERED_BYTES) response.destroy();
  else response.write(text);
}

function formatEvent(message: DashboardMessage): string {
  return `data: ${toJson(message)}\n\n`;
}
