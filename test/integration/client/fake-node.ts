import { EventEmitter, once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { Packr } from 'msgpackr';
import { Router } from 'zeromq';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { receiveMessages } from '../../../lib/transport/receive.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';

/** An independent codec, so that the client's codec is not tested against itself. */
const packr = new Packr({ useRecords: false, int64AsType: 'number' });

export type FakeRequest = { readonly id: number; readonly op: string } & {
  readonly [argument: string]: unknown;
};
export type FakeReply = { readonly [field: string]: unknown };

/**
 * Decides how a fake node handles a request. It returns a reply, `undefined` to let the store
 * execute the request, `'silent'` to send nothing, or `'die'` to close the socket.
 */
export type Behaviour = (request: FakeRequest) => FakeReply | 'silent' | 'die' | undefined;

/** A stored value and its metadata. */
type Cell = { value: unknown; rev: number; created: number; version: number };

/** The state that all nodes of a fake cluster share, in place of consensus. */
export class FakeStore {
  readonly cells = new Map<string, Cell>();
  cluster = 'fake';
  /** The cluster ID, under its wire name. */
  history: number | undefined;
  leader: number | null = 1;
  term = 1;
  rev = 0;
  clusterVersion = NEWEST_VERSION;
  /** The session TTL in milliseconds. */
  ttl = 60_000;

  /** The first reply for each session and sequence number, for deduplication. */
  readonly #replies = new Map<string, FakeReply>();
  readonly sessions = new Set<number>();
  /** Session IDs are never reused. */
  readonly #usedSessionIds = new Set<number>();

  execute(request: FakeRequest, node: number): FakeReply {
    const { session, seq, history } = request;
    if (history !== undefined && history !== this.history) {
      return fakeErrorReply('OTHER_HISTORY', `cluster ID mismatch: ${history}`);
    }
    if (typeof session !== 'number') return this.#execute(request, node);
    if (!this.sessions.has(session))
      return fakeErrorReply('SESSION_EXPIRED', 'there is no such session');
    if (seq === undefined) return this.#executeSessionOp(request.op, session);
    const replyKey = `${session}/${seq}`;
    const reply = this.#replies.get(replyKey) ?? this.#execute(request, node);
    this.#replies.set(replyKey, reply);
    return reply;
  }

  #executeSessionOp(op: string, session: number): FakeReply {
    if (op === 'session.close') this.sessions.delete(session);
    return { ok: true, session, ttl: this.ttl };
  }

  #execute(request: FakeRequest, node: number): FakeReply {
    const { op } = request;
    const key = String(request['key']);
    const cell = this.cells.get(key);
    switch (op) {
      case 'put':
        return this.#put(key, request['value']);
      case 'get':
        if (cell === undefined) return { ok: true, found: false, at: this.rev };
        return { ok: true, found: true, ...cell, at: this.rev };
      case 'delete':
        if (cell === undefined) return { ok: true, deleted: false, rev: this.rev, index: this.rev };
        this.cells.delete(key);
        this.rev++;
        return { ok: true, deleted: true, rev: this.rev, index: this.rev };
      case 'cas':
        return this.#cas(key, request['expect'] as FakeReply, request['value']);
      case 'range':
        return { ok: true, entries: this.#entries(request), more: false, at: this.rev };
      case 'status':
        return { ok: true, ...this.#status(node) };
      case 'session.open': {
        let session = 1000 * this.term;
        while (this.#usedSessionIds.has(session)) session += 1;
        this.#usedSessionIds.add(session);
        this.sessions.add(session);
        return { ok: true, session, ttl: this.ttl };
      }
      case 'changes':
        return { ok: true, changes: [], at: this.rev, more: false };
      case 'members':
        return { ok: true, members: [], joint: false, index: 1 };
      default:
        return fakeErrorReply('UNKNOWN_OP', `no operation is called ${op}`);
    }
  }

  #put(key: string, value: unknown): FakeReply {
    const cell = this.cells.get(key);
    const rev = ++this.rev;
    const created = cell?.created ?? rev;
    this.cells.set(key, { value, rev, created, version: (cell?.version ?? 0) + 1 });
    return { ok: true, rev, index: rev };
  }

  #cas(key: string, expect: FakeReply, value: unknown): FakeReply {
    const cell = this.cells.get(key);
    const isMatch =
      'absent' in expect
        ? cell === undefined
        : 'rev' in expect
          ? cell?.rev === expect['rev']
          : JSON.stringify(cell?.value) === JSON.stringify(expect['value']);
    if (isMatch) return { ...this.#put(key, value), swapped: true };
    const current = cell === undefined ? {} : { current: cell.value };
    return { ok: true, swapped: false, ...current, rev: this.rev, index: this.rev };
  }

  #entries(request: FakeRequest): FakeReply[] {
    const prefix = String(request['prefix'] ?? '');
    const from = String(request['from'] ?? '');
    const to = request['to'];
    return [...this.cells]
      .filter(([key]) => key.startsWith(prefix) && key >= from)
      .filter(([key]) => typeof to !== 'string' || key < to)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, cell]) => ({ key, ...cell }));
  }

  #status(node: number): FakeReply {
    const { cluster, history, term, leader, clusterVersion } = this;
    const role = leader === node ? 'leader' : 'follower';
    const clusterIdField = history === undefined ? {} : { history };
    return { node, cluster, ...clusterIdField, role, term, leader, version: '0', clusterVersion };
  }
}

/** A scriptable node that implements the client protocol. */
export class FakeNode {
  readonly id: number;
  readonly store: FakeStore;
  /** The requests received, except the client's internal status and session requests. */
  readonly requests: FakeRequest[] = [];
  /** The number of frames in each message that contained no internal request. */
  readonly messages: number[] = [];
  /** The number of requests in each of those messages. */
  readonly batchSizes: number[] = [];
  behaviour: Behaviour = () => undefined;
  endpoint = '';
  readonly #events = new EventEmitter();
  #socket: Router | null = null;
  #route: Buffer | null = null;

  constructor(id: number, store: FakeStore) {
    this.id = id;
    this.store = store;
  }

  /**
   * Listens on the previous endpoint, or on a free port the first time.
   *
   * @param options Socket options, such as CURVE keys.
   */
  async open(options: Partial<Router> = {}): Promise<this> {
    const socket = Object.assign(new Router(), options);
    socket.linger = 0;
    socket.sendTimeout = 0;
    await bind(socket, this.endpoint || (await unusedEndpoint()));
    this.endpoint = socket.lastEndpoint ?? '';
    this.#socket = socket;
    // A client may have sent a request during the bind, and the caller must get to wait for it first.
    setImmediate(() => void this.#serve(socket));
    return this;
  }

  close(): void {
    this.#socket?.close();
    this.#socket = null;
  }

  /** Identifies the connection of the last request. */
  get route(): string {
    return this.#route?.toString('hex') ?? '';
  }

  /** Sends a reply, solicited or not, to the client that sent the last message, on its main connection. */
  send(reply: FakeReply): void {
    this.sendRaw(packr.pack(reply));
  }

  sendRaw(frame: Buffer): void {
    if (this.#route !== null) void this.#socket?.send([this.#route, frame]);
  }

  /** Resolves with the next request for `op`. The deadline keeps one test from blocking those after it. */
  async nextRequest(op: string): Promise<FakeRequest> {
    const [request] = await once(this.#events, op, { signal: AbortSignal.timeout(60_000) });
    return request;
  }

  async #serve(socket: Router): Promise<void> {
    for await (const [route, ...frames] of receiveMessages(socket, (it: Buffer[]) => it)) {
      if (route === undefined) continue;
      const requests = decodeRequests(frames);
      // A node from another test may dial a peer that once used this port.
      if (requests === null) continue;
      if (!requests.some((request) => 'findMark' in request)) this.#route = route;
      if (!requests.some(isInternal)) {
        this.messages.push(frames.length);
        this.batchSizes.push(requests.length);
      }
      const replies: Buffer[] = [];
      for (const request of requests) {
        if (!isInternal(request)) this.requests.push(request);
        const action = this.behaviour(request) ?? this.store.execute(request, this.id);
        if (action === 'die') this.close();
        else if (action !== 'silent') replies.push(packr.pack({ id: request.id, ...action }));
      }
      if (replies.length > 0 && !socket.closed) await socket.send([route, Buffer.concat(replies)]);
      for (const request of requests) this.#events.emit(request.op, request);
    }
  }
}

/** Whether the client sent the request on its own behalf. */
function isInternal({ op }: FakeRequest): boolean {
  return op === 'status' || op.startsWith('session.');
}

/** Returns a loopback endpoint where nothing is listening, and which no other test can get. */
export async function unusedEndpoint(): Promise<string> {
  return `tcp://127.0.0.1:${(await freePorts(1))[0]}`;
}

/** Binds with retries, because a port is not free immediately after its socket closes. */
async function bind(socket: Router, endpoint: string): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await socket.bind(endpoint);
    } catch (error) {
      if (attempts === 100 || (error as { code?: string }).code !== 'EADDRINUSE') throw error;
      await setTimeout(10);
    }
  }
}

/** Decodes the requests in a message. Returns null if they are not client requests. */
function decodeRequests(frames: readonly Buffer[]): FakeRequest[] | null {
  try {
    const requests = frames.flatMap((frame) => packr.unpackMultiple(frame) as FakeRequest[]);
    return requests.every(({ op }) => typeof op === 'string') ? requests : null;
  } catch {
    return null; // The frame is not msgpack.
  }
}

export function fakeErrorReply(
  code: string,
  message = `fake ${code} error`,
  leader?: object,
): FakeReply {
  const outcome = code === 'TIMEOUT' || code === 'LEADERSHIP_LOST' ? 'unknown' : 'rejected';
  return { ok: false, code, message, outcome, ...(leader === undefined ? {} : { leader }) };
}

/** Starts `count` nodes that share one store, with IDs from 1. */
export async function fakeCluster(count: number): Promise<FakeNode[]> {
  const store = new FakeStore();
  const nodes: FakeNode[] = [];
  for (let id = 1; id <= count; id++) nodes.push(await new FakeNode(id, store).open());
  return nodes;
}
