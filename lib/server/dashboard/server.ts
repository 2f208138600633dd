import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import type { Config } from '../../../config/schema.ts';
import { createTicketRedeemer } from '../../auth/dashboard-token.ts';
import { Access } from '../../client/auth.ts';
import type { ClientOptions } from '../../client/client.ts';
import type {
  DashboardMessage,
  NodeReport,
  TimelineUpdate,
} from '../../protocol/dashboard-events.ts';
import type { DecodedEvent } from '../../protocol/events.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { assert } from '../../util/assert.ts';
import type { LoopWorld } from '../context.ts';
import { sendJson } from '../http/server.ts';
import type { Keys } from '../keyring-watcher.ts';
import { type Sight, sightOf } from './auth.ts';
import { Gathering } from './collector.ts';
import { KeyReader } from './key-reader.ts';
import type { Reporter } from './reporter.ts';

const LOCKED =
  'whoever may read comes in by a link: `raftmq page` prints one, on the machine of a node or with --keys FILE';
/** How often it is looked who takes part, and who may still see the page, in ms. */
const LOOK_MS = 400;
/** Pages at a time; the port has to have room for tools as well. */
const PAGES_MAX = 24;
const TOGETHER_MS = 50;
/** What one page has not read yet, in bytes. One that is so far behind is closed, and comes again. */
const UNREAD_MAX = 8 << 20;

/**
 * The page of the whole cluster that every node has at `/` (lib/page is what runs in the browser). While none is open
 * there is nothing of it but the files; with the first one this node begins to listen to the others.
 *
 *     Reporter of each node ──PUB page.*──► Gathering ──server-sent events──► pages
 *     client port of this node ──► KeyReader ──answers─────────────────────► pages
 */
export class LivePage {
  readonly #world: LoopWorld;
  readonly #reporter: Reporter;
  readonly #sightOf: (request: IncomingMessage) => Sight;
  /** Makes a session of a ticket; null if that is not good. */
  readonly #enter: (ticket: string) => string | null;
  /** As whom this node asks itself and listens to others. */
  readonly #client: ClientOptions;
  /** Those that are open, and what each is shown. */
  readonly #pages = new Map<ServerResponse, Sight>();
  /** What is to be sent to all of them. */
  #waiting = '';
  #open: {
    readonly gathering: Gathering;
    readonly reader: KeyReader;
    readonly timer: NodeJS.Timeout;
  } | null = null;

  constructor(world: LoopWorld, { access }: Config, keys: Keys | null) {
    const { identity, listens, page, reporter } = world;
    assert(page !== undefined && reporter !== undefined, 'a page has an address and a reporter');
    this.#world = world;
    this.#reporter = reporter;
    const take = createTicketRedeemer(page.secret, identity.node);
    this.#enter = (ticket) => take(ticket, keys?.keyring ?? null);
    this.#sightOf = (request) => sightOf(request, page, keys?.keyring ?? null);
    const file = join(access.keys, 'cluster.key_secret');
    this.#client = {
      endpoints: [listens.client],
      cluster: identity.cluster,
      ...(keys && { keys: file, plain: access.plain !== 'never' }),
    };
  }

  /** What a browser asks for: to hear of the cluster, to be let in by a link, or to look at keys. */
  answer(request: IncomingMessage, response: ServerResponse): void | Promise<void> {
    if (request.url?.startsWith('/live')) return this.#join(request, response);
    if (request.url?.startsWith('/look')) return this.#look(request, response);
    const ticket = request.headers.authorization?.split(' ')[1] ?? '';
    const session = this.#enter(ticket);
    if (session !== null) return sendJson(response, 200, { session });
    const error = 'this link was used, or is older than a minute: make a new one';
    sendJson(response, 401, { error });
  }

  async close(): Promise<void> {
    for (const response of this.#pages.keys()) this.#end(response);
    await this.#stop();
  }

  /** Forgets the page immediately, because writing to an ended response raises an uncaught error. */
  #end(response: ServerResponse): void {
    this.#pages.delete(response);
    response.end();
  }

  #join(request: IncomingMessage, response: ServerResponse): void {
    // If the browser left while this module was loading, no `close` event would free its slot.
    if (request.socket.destroyed) return;
    const sight = this.#sightOf(request);
    if (sight === 'nothing') return sendJson(response, 401, { error: LOCKED });
    if (request.method === 'HEAD') return void response.end();
    if (this.#pages.size >= PAGES_MAX) {
      return sendJson(response, 503, { error: `this node shows ${PAGES_MAX} pages already` });
    }
    try {
      this.#start();
    } catch (reason) {
      // a key that is just being replaced, or no socket left: the node goes on, and the page tries again
      return sendJson(response, 503, { error: (reason as Error).message });
    }
    response.writeHead(200, {
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store',
      'x-accel-buffering': 'no',
    });
    response.socket?.setTimeout(0);
    response.socket?.setNoDelay(true);
    response.on('close', () => {
      this.#pages.delete(response);
      if (this.#pages.size === 0) void this.#stop();
    });
    const { identity, version } = this.#world;
    const { node, cluster } = identity;
    response.write(line({ hello: { node, cluster, version, seesKeys: sight === 'keys' } }));
    this.#pages.set(response, sight);
  }

  async #look(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!this.#open || this.#sightOf(request) !== 'keys') {
      return sendJson(response, 403, { error: 'this page is shown no keys' });
    }
    const given = new URL(request.url ?? '', 'http://node').searchParams;
    const looking = { prefix: given.get('prefix') ?? '', key: given.get('key') };
    sendJson(response, 200, await this.#open.reader.look(looking));
  }

  #start(): void {
    if (this.#open) return this.#open.gathering.askForPast();
    const { keys = null, plain } = this.#client;
    const gathering = new Gathering(new Access({ file: keys, plain }), (told) => this.#tell(told));
    const timer = setInterval(() => this.#onTime(), LOOK_MS).unref();
    this.#open = { gathering, reader: new KeyReader(this.#client), timer };
    this.#follow(gathering);
  }

  /** Itself as well, even where it is no member any more. */
  #follow(gathering: Gathering): void {
    const { identity, listens } = this.#world;
    const others = this.#reporter.members.filter(({ id }) => id !== identity.node);
    gathering.follow([{ id: identity.node, events: listens.events }, ...others]);
  }

  async #stop(): Promise<void> {
    const open = this.#open;
    if (!open) return;
    this.#open = null;
    clearInterval(open.timer);
    open.gathering.follow([]);
    await open.reader.close();
  }

  #tell({ topic, event }: DecodedEvent): void {
    const { node } = event;
    const told = event as unknown as NodeReport & TimelineUpdate;
    if (this.#waiting === '') setTimeout(() => this.#flush(), TOGETHER_MS).unref();
    this.#waiting += line(topic === 'page.report' ? { node, report: told } : { node, news: told });
  }

  #flush(): void {
    const text = this.#waiting;
    this.#waiting = '';
    for (const response of this.#pages.keys()) {
      if (response.writableLength > UNREAD_MAX) response.destroy();
      else response.write(text);
    }
  }

  #onTime(): void {
    if (this.#open) this.#follow(this.#open.gathering);
    for (const [response, sight] of this.#pages) {
      // a session may have ended since, or the key that it was given for is gone
      if (this.#sightOf(response.req) !== sight) this.#end(response);
      // an empty line of the protocol: the page takes silence for the end of the node
      else response.write(':\n\n');
    }
  }
}

function line(message: DashboardMessage): string {
  return `data: ${toJson(message)}\n\n`;
}
