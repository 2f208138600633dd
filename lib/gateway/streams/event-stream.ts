import type { Client } from '../../client/client.ts';
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../util/real-timers.ts';
import type { Call } from '../call.ts';
import { TRANSFER_MS_MAX } from '../limits.ts';
import { type Responder, STREAM_HEADERS } from '../responder.ts';
import { type Backlog, type Block, encodeBlocks } from './backlog.ts';

/** Proxies close a connection that has been idle for longer. */
const KEEP_ALIVE_MS = 15_000;
/** The time that a caller has to read the remaining events of a stream that ends. */
const FINISH_MS = 2000;

/** A response of server-sent events, which writes shared blocks as fast as its caller reads them. */
export class EventStream {
  readonly #responder: Responder;
  readonly #backlog: Backlog;
  readonly #keepAlive: NodeJS.Timeout;
  readonly #queue: Block[] = [];
  /** The number of blocks at the start of the queue for which the response must drain. */
  #writtenCount = 0;
  #unreadBytes = 0;
  #isClosed = false;
  #onDrained: (() => void) | null = null;

  /** @param formatKeepAlive returns the text to send periodically. */
  constructor(responder: Responder, backlog: Backlog, formatKeepAlive: () => string) {
    const { request, response, ended } = responder;
    this.#responder = responder;
    this.#backlog = backlog;
    backlog.add(this);
    // A stream ends only with an error, and an idle connection would then delay `server.close()`.
    response.shouldKeepAlive = false;
    response.writeHead(200, STREAM_HEADERS);
    if (request.method === 'HEAD') response.end();
    response.on('drain', () => {
      if (this.#isClosed) return;
      this.#backlog.setBlocked(this, false);
      this.#responder.setDeadline(null);
      this.#release(this.#writtenCount);
      this.#flush();
    });
    this.#keepAlive = setInterval(() => {
      if (this.#queue.length === 0) this.write(encodeBlocks(formatKeepAlive()));
    }, KEEP_ALIVE_MS);
    void ended.then(() => this.#close());
  }

  /** Whether the caller is so far behind that it must get no further messages or changes. */
  get isFull(): boolean {
    return this.#unreadBytes >= this.#backlog.readerBytesMax;
  }

  /** @param blocks must end with a whole event. */
  write(blocks: readonly Block[]): void {
    if (this.#isClosed) return;
    for (const block of blocks) {
      this.#queue.push(block);
      this.#unreadBytes += block.cost;
      this.#backlog.retain(block);
    }
    if (this.#writtenCount === 0) this.#flush();
    this.#backlog.enforceLimit();
  }

  /** Resolves once no block is queued. Only the latest call is answered. */
  async drained(): Promise<void> {
    if (this.#queue.length > 0) await new Promise<void>((resolve) => (this.#onDrained = resolve));
  }

  /** Writes the remaining blocks or disconnects, because an error must not follow half an event. */
  async finish(): Promise<void> {
    const timer = setTimeout(() => this.disconnect(), FINISH_MS);
    await this.drained();
    clearTimeout(timer);
    this.#close();
  }

  disconnect(): void {
    this.#close();
    this.#responder.response.destroy();
    // The response to a pipelined request has no socket yet that it could destroy.
    this.#responder.setDeadline(0);
  }

  #flush(): void {
    while (this.#queue.length > 0) {
      if (!this.#responder.isOpen) return this.#close();
      if (!this.#writeNextBlocks()) {
        this.#backlog.setBlocked(this, true);
        return this.#responder.setDeadline(TRANSFER_MS_MAX);
      }
      this.#release(this.#writtenCount);
    }
  }

  /** Returns false if the response must drain. Node.js sends the blocks with one system call. */
  #writeNextBlocks(): boolean {
    let [remaining, hasRoom] = [this.#backlog.writeBytes, true];
    for (const { bytes, cost } of this.#queue) {
      hasRoom = this.#responder.response.write(bytes);
      this.#writtenCount += 1;
      remaining -= cost;
      if (remaining <= 0) break;
    }
    return hasRoom;
  }

  #release(count: number): void {
    for (const block of this.#queue.splice(0, count)) {
      this.#unreadBytes -= block.cost;
      this.#backlog.release(block);
    }
    this.#writtenCount = 0;
    if (this.#queue.length > 0) return;
    this.#onDrained?.();
    this.#onDrained = null;
  }

  #close(): void {
    this.#isClosed = true;
    clearInterval(this.#keepAlive);
    this.#backlog.remove(this);
    this.#release(this.#queue.length);
  }
}

const PROBE_INTERVAL_MS = 15_000;

/**
 * Ends a stream with the error of `probe` during an outage. The client would retry forever, and the
 * keep-alives would hide from the caller that it must try another gateway.
 */
export function interruptOnOutage(call: Call, client: Client, probe: () => Promise<unknown>): void {
  const timer = setInterval(() => {
    if (client.state === 'unavailable') probe().catch((error: Error) => call.interrupt(error));
  }, PROBE_INTERVAL_MS);
  void call.responder.ended.then(() => clearInterval(timer));
}
