import { readdirSync, readFileSync } from 'node:fs';
import { type Context, Router } from 'zeromq';
import { encodeZ85 } from '../auth/curve.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import type { Authenticator } from './authenticator.ts';
import { IoThreadBarrier } from './barrier.ts';
import { closeSocket } from './listen.ts';
import type { Port } from './ports.ts';
import { receiveMessages } from './receive.ts';

/** With so many open files allowed memory is used up before them. */
const AMPLE_FILE_LIMIT = 16_384;
/**
 * Open files that clients leave to the log, to snapshots, to new peers, and to those that are being turned away:
 * an eighth of what is allowed, or 64 if that is more, but never more than three eighths.
 */
function computeReserve(filesMax: number): number {
  return Math.max(filesMax >> 3, Math.min(64, (filesMax * 3) >> 3));
}

/** For how long one count of the open files holds, in ms. */
const COUNT_CACHE_MS = 20;
/**
 * How long whoever is turned away waits for the answer, in ms: long, because it dials again at once, but
 * not while even those who wait are too many. Never at once: libzmq 4.3.5 leaves a connection open whose
 * answer it finds while it still asks.
 */
const REJECT_DELAY_MS = { normal: 500, critical: 30 };
/** Where libzmq asks who may come in (ZeroMQ RFC 27). */
const ZAP_ENDPOINT = 'inproc://zeromq.zap.01';

/** How long a stranger waits for its refusal, in ms, so that it cannot dial as fast as it likes. */
const AUTH_FAILURE_DELAY_MS = 1000;

/** What libzmq asks of a connection that wants to be made. */
type ZapRequest = ReturnType<typeof parseZapRequest>;

/**
 * Says who may come in, for all ports of a context.
 *
 * While the process has few open files left, clients and watchers are turned away. Without that ZeroMQ takes
 * connections until there is none for the next segment of the log, and the node ends. With keys it knows whose
 * each connection is, gives it its name (access.ts), and refuses strangers.
 */
export class ConnectionGate {
  readonly #socket: Router;
  readonly #filesMax: number | null;
  readonly #countOpenFiles: () => number;
  readonly #logger: Logger;
  readonly #authenticator: Authenticator | null;
  readonly #barrier: Pick<IoThreadBarrier, 'afterPass' | 'close'> | null;
  #lastCount = { at: Number.NEGATIVE_INFINITY, files: 0 };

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
    countOpenFiles = countFiles,
    authenticator: Authenticator | null = null,
    barrier: Pick<IoThreadBarrier, 'afterPass' | 'close'> | null = authenticator?.serverKeyPair
      ? new IoThreadBarrier(context)
      : null,
  ) {
    this.#filesMax = filesMax;
    this.#countOpenFiles = countOpenFiles;
    this.#logger = rateLimited(logger, { by: ['port', 'address'] });
    this.#authenticator = authenticator;
    this.#barrier = barrier;
    this.#socket = new Router({ context });
    Object.assign(this.#socket, { linger: 0, sendTimeout: 0 });
    this.#socket.bindSync(ZAP_ENDPOINT);
    void this.#serve();
  }

  async close(): Promise<void> {
    await Promise.all([closeSocket(this.#socket), this.#barrier?.close()]);
  }

  async #serve(): Promise<void> {
    for await (const request of receiveMessages(this.#socket, parseZapRequest)) {
      const waitMs = this.#rejectionDelayMs(request.port);
      // No status that says no: those make ZeroMQ's clients give up for good. One that is none ends the
      // connection, and they dial again.
      if (waitMs !== null) this.#replyLater(waitMs, request, '0');
      else if (this.#authenticator === null) this.#reply(request, '200');
      else if (request.key === null) this.#acceptPlaintext(request);
      else this.#authenticate(request, request.key, this.#authenticator);
    }
  }

  /** This port takes connections without keys for now; where it does not, libzmq itself refuses them. */
  #acceptPlaintext(request: ZapRequest): void {
    const { port, address } = request;
    this.#logger.warn('access.plain', { port, address });
    this.#reply(request, '200');
  }

  #authenticate(request: ZapRequest, key: string, authenticator: Authenticator): void {
    const { port, address } = request;
    const result = authenticator.authenticate(port, key);
    if (Buffer.isBuffer(result)) {
      this.#barrier?.afterPass(() => this.#reply(request, '200', result));
      return;
    }
    if (result.role === null) authenticator.reportRejection(port, 'unknown-key', { address, key });
    else authenticator.reportRejection(port, 'no-node', { address, client: result.name });
    const { isCritical } = this.#fileUsage();
    this.#replyLater(isCritical ? REJECT_DELAY_MS.critical : AUTH_FAILURE_DELAY_MS, request, '400');
  }

  #replyLater(waitMs: number, request: ZapRequest, status: string): void {
    setTimeout(() => this.#reply(request, status), waitMs).unref();
  }

  /** Once for each request: another answer fails an assertion of libzmq. */
  #reply({ head }: ZapRequest, status: string, routingId?: Buffer): void {
    if (this.#socket.closed) return;
    const properties = routingId ? encodeIdentityProperty(routingId) : '';
    this.#socket.send([...head, status, '', '', properties]).catch(() => {});
  }

  /** For how long to leave one waiting that is turned away; null if there are files enough for it. */
  #rejectionDelayMs(port: Port): number | null {
    if (this.#filesMax === null || port === 'peer') return null;
    const { free, reserve, isCritical } = this.#fileUsage();
    // longer for the one where peers hear our beats
    if (free > (port === 'client' ? reserve : reserve >> 1)) return null;
    this.#logger.warn('files.used-up', { max: this.#filesMax });
    return isCritical ? REJECT_DELAY_MS.critical : REJECT_DELAY_MS.normal;
  }

  #fileUsage(): { free: number; reserve: number; isCritical: boolean } {
    if (this.#filesMax === null) return UNLIMITED_FILES;
    const now = performance.now();
    if (now - this.#lastCount.at > COUNT_CACHE_MS)
      this.#lastCount = { at: now, files: this.#countOpenFiles() };
    const free = this.#filesMax - this.#lastCount.files;
    const reserve = computeReserve(this.#filesMax);
    return { free, reserve, isCritical: free <= reserve - (reserve >> 2) };
  }
}

const UNLIMITED_FILES = { free: Number.POSITIVE_INFINITY, reserve: 0, isCritical: false };

/** Route, empty frame, version, id; domain, address, routing id of our socket, mechanism, credentials. */
function parseZapRequest(frames: readonly Buffer[]) {
  const [port, address, , , key] = frames.slice(4);
  return {
    /** Where the answer goes, and what it begins with. */
    head: frames.slice(0, 4),
    port: String(port) as Port,
    address: String(address),
    /** Its public key; null if it has none. */
    key: key ? encodeZ85(key) : null,
  };
}

/** The property that libzmq takes for the routing id of the connection, as ZMTP writes properties. */
function encodeIdentityProperty(routingId: Buffer): Buffer {
  const head = Buffer.from('\x08Identity\0\0\0\0', 'latin1');
  head.writeUInt32BE(routingId.length, head.length - 4);
  return Buffer.concat([head, routingId]);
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
export function readFileLimit(): number | null {
  try {
    const [, max] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
    return Number(max ?? Number.POSITIVE_INFINITY);
  } catch {
    return null;
  }
}

/** The same; null as well if that is plenty. */
export function readLowFileLimit(): number | null {
  const max = readFileLimit();
  return max !== null && max < AMPLE_FILE_LIMIT ? max : null;
}
