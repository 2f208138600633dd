import { readdirSync, readFileSync } from 'node:fs';
import { type Context, Router } from 'zeromq';
import { z85 } from '../auth/curve.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import type { Access } from './authenticator.ts';
import { Barrier } from './barrier.ts';
import { closed } from './listen.ts';
import type { Port } from './ports.ts';
import { messages } from './receive.ts';

/** With so many open files allowed memory is used up before them. */
const PLENTY = 16_384;
/**
 * Open files that clients leave to the log, to snapshots, to new peers, and to those that are being turned away:
 * an eighth of what is allowed, or 64 if that is more, but never more than three eighths.
 */
function reserveOf(filesMax: number): number {
  return Math.max(filesMax >> 3, Math.min(64, (filesMax * 3) >> 3));
}

/** For how long one count of the open files holds, in ms. */
const COUNTED_MS = 20;
/**
 * How long whoever is turned away waits for the answer, in ms: long, because it dials again at once, but
 * not while even those who wait are too many. Never at once: libzmq 4.3.5 leaves a connection open whose
 * answer it finds while it still asks.
 */
const REFUSED_MS = { calm: 500, pressed: 30 };
/** Where libzmq asks who may come in (ZeroMQ RFC 27). */
const ENDPOINT = 'inproc://zeromq.zap.01';

/** How long a stranger waits for its refusal, in ms, so that it cannot dial as fast as it likes. */
const STRANGER_MS = 1000;

/** What libzmq asks of a connection that wants to be made. */
type Request = ReturnType<typeof readRequest>;

/**
 * Says who may come in, for all ports of a context.
 *
 * While the process has few open files left, clients and watchers are turned away. Without that ZeroMQ takes
 * connections until there is none for the next segment of the log, and the node ends. With keys it knows whose
 * each connection is, gives it its name (access.ts), and refuses strangers.
 */
export class Admission {
  readonly #socket: Router;
  readonly #filesMax: number | null;
  readonly #count: () => number;
  readonly #logger: Logger;
  readonly #access: Access | null;
  readonly #barrier: Pick<Barrier, 'passed' | 'close'> | null;
  #counted = { at: Number.NEGATIVE_INFINITY, files: 0 };

  /**
   * @param filesMax how many files may be open; null if that is plenty.
   * @param count how many files are open.
   * @param access left out without keys.
   * @param barrier behind which it is safe to say who a connection is.
   */
  constructor(
    context: Context,
    filesMax: number | null,
    logger: Logger,
    count = countFiles,
    access: Access | null = null,
    barrier: Pick<Barrier, 'passed' | 'close'> | null = access?.lock ? new Barrier(context) : null,
  ) {
    this.#filesMax = filesMax;
    this.#count = count;
    this.#logger = rateLimited(logger, { by: ['port', 'address'] });
    this.#access = access;
    this.#barrier = barrier;
    this.#socket = new Router({ context });
    Object.assign(this.#socket, { linger: 0, sendTimeout: 0 });
    this.#socket.bindSync(ENDPOINT);
    void this.#serve();
  }

  async close(): Promise<void> {
    await Promise.all([closed(this.#socket), this.#barrier?.close()]);
  }

  async #serve(): Promise<void> {
    for await (const request of messages(this.#socket, readRequest)) {
      const waitMs = this.#shortOfFiles(request.port);
      // No status that says no: those make ZeroMQ's clients give up for good. One that is none ends the
      // connection, and they dial again.
      if (waitMs !== null) this.#answerLater(waitMs, request, '0');
      else if (this.#access === null) this.#answer(request, '200');
      else if (request.key === null) this.#admitPlain(request);
      else this.#admit(request, request.key, this.#access);
    }
  }

  /** This port takes connections without keys for now; where it does not, libzmq itself refuses them. */
  #admitPlain(request: Request): void {
    const { port, address } = request;
    this.#logger.warn('access.plain', { port, address });
    this.#answer(request, '200');
  }

  #admit(request: Request, key: string, access: Access): void {
    const { port, address } = request;
    const found = access.admit(port, key);
    if (Buffer.isBuffer(found)) {
      this.#barrier?.passed(() => this.#answer(request, '200', found));
      return;
    }
    if (found.role === null) access.refuse(port, 'unknown-key', { address, key });
    else access.refuse(port, 'no-node', { address, client: found.name });
    const { isPressed } = this.#files();
    this.#answerLater(isPressed ? REFUSED_MS.pressed : STRANGER_MS, request, '400');
  }

  #answerLater(waitMs: number, request: Request, status: string): void {
    setTimeout(() => this.#answer(request, status), waitMs).unref();
  }

  /** Once for each request: another answer fails an assertion of libzmq. */
  #answer({ head }: Request, status: string, name?: Buffer): void {
    if (this.#socket.closed) return;
    const properties = name ? identity(name) : '';
    this.#socket.send([...head, status, '', '', properties]).catch(() => {});
  }

  /** For how long to leave one waiting that is turned away; null if there are files enough for it. */
  #shortOfFiles(port: Port): number | null {
    if (this.#filesMax === null || port === 'peer') return null;
    const { free, reserve, isPressed } = this.#files();
    // longer for the one where peers hear our beats
    if (free > (port === 'client' ? reserve : reserve >> 1)) return null;
    this.#logger.warn('files.used-up', { max: this.#filesMax });
    return isPressed ? REFUSED_MS.pressed : REFUSED_MS.calm;
  }

  #files(): { free: number; reserve: number; isPressed: boolean } {
    if (this.#filesMax === null) return PLENTY_LEFT;
    const now = performance.now();
    if (now - this.#counted.at > COUNTED_MS) this.#counted = { at: now, files: this.#count() };
    const free = this.#filesMax - this.#counted.files;
    const reserve = reserveOf(this.#filesMax);
    return { free, reserve, isPressed: free <= reserve - (reserve >> 2) };
  }
}

const PLENTY_LEFT = { free: Number.POSITIVE_INFINITY, reserve: 0, isPressed: false };

/** Route, empty frame, version, id; domain, address, routing id of our socket, mechanism, credentials. */
function readRequest(frames: readonly Buffer[]) {
  const [port, address, , , key] = frames.slice(4);
  return {
    /** Where the answer goes, and what it begins with. */
    head: frames.slice(0, 4),
    port: String(port) as Port,
    address: String(address),
    /** Its public key; null if it has none. */
    key: key ? z85(key) : null,
  };
}

/** The property that libzmq takes for the routing id of the connection, as ZMTP writes properties. */
function identity(name: Buffer): Buffer {
  const head = Buffer.from('\x08Identity\0\0\0\0', 'latin1');
  head.writeUInt32BE(name.length, head.length - 4);
  return Buffer.concat([head, name]);
}

/** How many files this process has open. */
export function countFiles(): number {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return Number.POSITIVE_INFINITY; // not even one to look with
  }
}

/** How many files this process may have open; null where the system does not tell. */
export function filesAllowed(): number | null {
  try {
    const [, max] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
    return Number(max ?? Number.POSITIVE_INFINITY);
  } catch {
    return null;
  }
}

/** The same; null as well if that is plenty. */
export function scarceFiles(): number | null {
  const max = filesAllowed();
  return max !== null && max < PLENTY ? max : null;
}
