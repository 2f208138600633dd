import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { type Context, Pair, Router } from 'zeromq';
import { encodeZ85, generateKeyPair } from '../auth/curve.ts';
import { attempt } from '../util/attempt.ts';
import { type Logger, rateLimited } from '../util/logger.ts';
import type { Authenticator } from './authenticator.ts';
import { createSocket } from './create-socket.ts';
import { closeSocket } from './listen.ts';
import type { Port } from './ports.ts';
import { receiveMessages } from './receive.ts';

/** With a limit of at least this many open files, memory runs out before file descriptors do. */
const AMPLE_FILE_LIMIT = 16_384;
/**
 * Returns the number of file descriptors reserved for the log, snapshots, new peers and connections
 * that await rejection. It is an eighth of the limit or 64, whichever is larger, but at most three
 * eighths of the limit.
 */
function computeReserve(filesMax: number): number {
  return Math.max(filesMax >> 3, Math.min(64, (filesMax * 3) >> 3));
}

const COUNT_CACHE_MS = 20;
/**
 * The delay before rejecting a connection for lack of file descriptors. `normal` is long, because a
 * rejected client reconnects immediately. `critical` applies when the waiting connections
 * themselves use up the reserved descriptors. Neither may be zero: libzmq 4.3.5 leaves the
 * connection open if the reply arrives while libzmq is still sending the ZAP request.
 */
const REJECT_DELAY_MS = { normal: 500, critical: 30 };
/** The endpoint to which libzmq sends authentication requests (ZAP, ZeroMQ RFC 27). */
const ZAP_ENDPOINT = 'inproc://zeromq.zap.01';

/** The delay before rejecting an unauthorized key, which limits the rate of attempts. */
const AUTH_FAILURE_DELAY_MS = 1000;

/** libzmq sends one ZAP request for each incoming connection. */
type ZapRequest = ReturnType<typeof parseZapRequest>;

/**
 * The ZAP handler, which accepts or rejects incoming connections on all ports of a context.
 *
 * It rejects clients and subscribers while the process is short of file descriptors. Otherwise
 * ZeroMQ would accept connections until the log could not open its next segment, and the node would
 * exit. If authentication is enabled, it also rejects unknown keys and assigns each connection its
 * routing ID (authenticator.ts).
 */
export class ConnectionGate {
  readonly #socket: Router;
  readonly #filesMax: number | null;
  readonly #countOpenFiles: () => number;
  readonly #logger: Logger;
  readonly #authenticator: Authenticator | null;
  readonly #barrier: Pick<IoThreadBarrier, 'runAfter' | 'close'> | null;
  #lastCount = { at: Number.NEGATIVE_INFINITY, files: 0 };

  /**
   * @param filesMax the limit on open files, or null if it is high enough to ignore.
   * @param authenticator null if authentication is disabled.
   * @param barrier delays the ZAP reply that assigns a routing ID, so that the client's own ID
   * cannot replace it.
   */
  constructor(
    context: Context,
    filesMax: number | null,
    logger: Logger,
    countOpenFiles = countFiles,
    authenticator: Authenticator | null = null,
    barrier: Pick<IoThreadBarrier, 'runAfter' | 'close'> | null = authenticator?.serverKeyPair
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
      const delayMs = this.#rejectionDelayMs(request.port);
      // The invalid status 0 closes the connection, and the client tries again. A regular error
      // status would make ZeroMQ clients stop reconnecting.
      if (delayMs !== null) this.#replyLater(delayMs, request, '0');
      else if (this.#authenticator === null) this.#reply(request, '200');
      else if (request.key === null) this.#acceptPlaintext(request);
      else this.#authenticate(request, request.key, this.#authenticator);
    }
  }

  /** Reached only if the port accepts plaintext. Otherwise libzmq rejects the connection itself. */
  #acceptPlaintext(request: ZapRequest): void {
    const { port, address } = request;
    this.#logger.warn('access.plain', { port, address });
    this.#reply(request, '200');
  }

  #authenticate(request: ZapRequest, key: string, authenticator: Authenticator): void {
    const { port, address } = request;
    const result = authenticator.authenticate(port, key, address);
    if (Buffer.isBuffer(result)) {
      this.#barrier?.runAfter(() => this.#reply(request, '200', result));
      return;
    }
    if (result.role === null) authenticator.reportRejection(port, 'unknown-key', { address, key });
    else authenticator.reportRejection(port, 'no-node', { address, client: result.name });
    const { isCritical } = this.#fileUsage();
    const delayMs = isCritical ? REJECT_DELAY_MS.critical : AUTH_FAILURE_DELAY_MS;
    // A suspension disconnects all subscribers. With the status 0, they keep dialing until it ends.
    this.#replyLater(delayMs, request, result.isSuspended && port === 'events' ? '0' : '400');
  }

  #replyLater(delayMs: number, request: ZapRequest, status: string): void {
    setTimeout(() => this.#reply(request, status), delayMs).unref();
  }

  /** Call this once per request. A second reply fails an assertion in libzmq. */
  #reply({ replyPrefix }: ZapRequest, status: string, routingId?: Buffer): void {
    if (this.#socket.closed) return;
    const properties = routingId ? encodeIdentityProperty(routingId) : '';
    this.#socket.send([...replyPrefix, status, '', '', properties]).catch(() => {});
  }

  /**
   * Returns the delay before rejecting a connection, or null if enough file descriptors are free.
   */
  #rejectionDelayMs(port: Port): number | null {
    if (this.#filesMax === null || port === 'peer') return null;
    const { free, reserve, isCritical } = this.#fileUsage();
    // The event port may use half of the reserve, because peers receive heartbeats through it.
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

/**
 * Parses a ZAP request. Its frames are: route, delimiter, version, request ID, domain, address, the
 * socket's routing ID, mechanism and credentials.
 */
function parseZapRequest(frames: readonly Buffer[]) {
  const [port, address, , , key] = frames.slice(4);
  return {
    /** The frames with which the reply must start. */
    replyPrefix: frames.slice(0, 4),
    port: String(port) as Port,
    address: String(address),
    /** The client's public key, or null for a plaintext connection. */
    key: key ? encodeZ85(key) : null,
  };
}

/** Encodes the ZMTP property that libzmq uses as the connection's routing ID. */
function encodeIdentityProperty(routingId: Buffer): Buffer {
  const head = Buffer.from('\x08Identity\0\0\0\0', 'latin1');
  head.writeUInt32BE(routingId.length, head.length - 4);
  return Buffer.concat([head, routingId]);
}

/** Returns the number of file descriptors that this process has open. */
export function countFiles(): number {
  // Reading the directory fails if no descriptor is left.
  return attempt(() => readdirSync('/proc/self/fd').length) ?? Number.POSITIVE_INFINITY;
}

/** Returns this process's limit on open files, or null if the system does not report it. */
export function readFileLimit(): number | null {
  try {
    const [, max] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
    return Number(max ?? Number.POSITIVE_INFINITY);
  } catch {
    return null;
  }
}

/** Returns the limit on open files if it is low enough to need protection, and otherwise null. */
export function readLowFileLimit(): number | null {
  const max = readFileLimit();
  return max !== null && max < AMPLE_FILE_LIMIT ? max : null;
}

/**
 * Waits until ZeroMQ's I/O thread has finished its current work, by sending a message through it. A
 * context has exactly one I/O thread.
 *
 * In libzmq 4.3.5, if a ZAP reply arrives before the client's metadata has been processed, the
 * routing ID that the client claims overrides the one in the reply. A reply sent after the barrier
 * is never overridden.
 */
class IoThreadBarrier {
  readonly #receiver: Pair;
  readonly #sender: Pair;
  /** The tasks that run when the message in flight arrives. */
  #currentTasks: (() => void)[] = [];
  /** The tasks that were added after the message in flight was sent. They wait for the next one. */
  #nextTasks: (() => void)[] = [];

  constructor(context: Context) {
    const [receiverKeys, senderKeys] = [generateKeyPair(), generateKeyPair()];
    // CURVE keeps out other processes that discover the endpoint.
    this.#receiver = createSocket(Pair, context, {
      linger: 0,
      curveServer: true,
      curveSecretKey: receiverKeys.secretKey,
      zapEnforceDomain: true,
    });
    this.#sender = createSocket(Pair, context, {
      linger: 0,
      sendTimeout: 0,
      curveServerKey: receiverKeys.publicKey,
      curvePublicKey: senderKeys.publicKey,
      curveSecretKey: senderKeys.secretKey,
    });
    const isLinux = process.platform === 'linux';
    this.#receiver.bindSync(
      isLinux ? `ipc://@raftmq-${randomBytes(16).toString('hex')}` : 'tcp://127.0.0.1:*',
    );
    this.#sender.connect(this.#receiver.lastEndpoint ?? '');
    void this.#serve();
  }

  /** Calls `task` after the I/O thread has finished the work that is now in progress. */
  runAfter(task: () => void): void {
    this.#nextTasks.push(task);
    if (this.#currentTasks.length === 0) this.#send();
  }

  async close(): Promise<void> {
    await Promise.all([closeSocket(this.#sender), closeSocket(this.#receiver)]);
  }

  #send(): void {
    this.#currentTasks = this.#nextTasks;
    this.#nextTasks = [];
    if (!this.#sender.closed) this.#sender.send('').catch(() => {});
  }

  async #serve(): Promise<void> {
    for await (const _ of receiveMessages(this.#receiver, (message) => message)) {
      for (const task of this.#currentTasks.splice(0)) task();
      if (this.#nextTasks.length > 0) this.#send();
    }
  }
}
