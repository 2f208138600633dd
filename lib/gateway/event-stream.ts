import type { Client, ItemStream } from '../client/client.ts';
import { clearInterval, setInterval, setTimeout } from '../util/real-timers.ts';
import type { Call } from './call.ts';
import { rejection } from './errors.ts';
import { TRANSFER_MS_MAX } from './limits.ts';

/** Proxies close a connection that has been idle for longer. */
const KEEP_ALIVE_MS = 15_000;
const UNREAD_BYTES_MAX = 4 << 20;
/** Roughly the memory that a buffered write needs in addition to its text. */
const WRITE_OVERHEAD_BYTES = 256;
const ROOM_POLL_MS = 100;

/** A response of server-sent events. */
export class EventStream {
  readonly #call: Call;
  #unreadBytes = 0;
  #unsentMark = '';

  /** @param formatKeepAlive returns the text to send at once, and then periodically. */
  constructor(call: Call, formatKeepAlive: () => string) {
    const { response, ended } = call.responder;
    call.throwIfInterrupted();
    this.#call = call;
    // A stream ends only with an error, and an idle connection would then delay `server.close()`.
    response.shouldKeepAlive = false;
    response.writeHead(200, {
      'Content-Type': 'text/event-stream; charset=utf-8',
      'X-Content-Type-Options': 'nosniff',
      // These keep compression middleware and nginx from holding events back.
      'Cache-Control': 'no-store, no-transform',
      'X-Accel-Buffering': 'no',
    });
    if (call.responder.request.method === 'HEAD') response.end();
    this.tryWrite(formatKeepAlive());
    const timer = setInterval(() => this.tryWrite(formatKeepAlive()), KEEP_ALIVE_MS);
    void ended.then(() => clearInterval(timer));
  }

  /** Writes a short event as soon as there is room, and before any later one. */
  mark(event: string): void {
    this.#unsentMark = event;
    this.tryWrite('');
  }

  /** Returns false if the caller has too much to read. */
  tryWrite(event: string): boolean {
    const text = this.#unsentMark + event;
    const { responder } = this.#call;
    const bytes = Buffer.byteLength(text) + WRITE_OVERHEAD_BYTES;
    const isFull = !responder.isOpen || this.#unreadBytes >= UNREAD_BYTES_MAX;
    if (isFull || !this.#call.tryHold(bytes)) return false;
    if (this.#unreadBytes === 0) responder.setDeadline(TRANSFER_MS_MAX);
    this.#unreadBytes += bytes;
    this.#unsentMark = '';
    responder.response.write(text, () => {
      this.#unreadBytes -= bytes;
      this.#call.release(bytes);
      if (responder.isOpen) responder.setDeadline(this.#unreadBytes > 0 ? TRANSFER_MS_MAX : null);
      if (this.#unsentMark !== '') this.tryWrite('');
    });
    return true;
  }

  /**
   * Passes the items of `source` to `tryWrite` until that fails, and then waits until there is room
   * again. The source is closed meanwhile, because its own buffer is not part of the capacity.
   */
  async forward<Item>(source: ItemStream<Item>, tryWrite: (item: Item) => boolean): Promise<void> {
    const call = this.#call;
    let isFull = false;
    closeOnInterrupt(call, source);
    for await (const item of source) {
      isFull = !tryWrite(item);
      if (isFull) break;
    }
    call.throwIfInterrupted();
    if (!isFull) throw rejection('SHUTTING_DOWN', "the gateway's client was closed; connect again");
    do {
      await new Promise((resolve) => setTimeout(resolve, ROOM_POLL_MS));
      call.throwIfInterrupted();
    } while (this.#unreadBytes > 0 || !call.token.usage.hasRoom('bytes'));
  }
}

/**
 * Ends a stream with the error of `probe` during an outage. The client would retry forever, and the
 * keep-alives would hide from the caller that it must try another gateway.
 */
export function interruptOnOutage(call: Call, client: Client, probe: () => Promise<unknown>): void {
  const timer = setInterval(() => {
    if (client.state === 'unavailable') probe().catch((error: Error) => call.interrupt(error));
  }, KEEP_ALIVE_MS);
  void call.responder.ended.then(() => clearInterval(timer));
}

export function closeOnInterrupt(call: Call, source: { close(): void }): void {
  call.onInterrupt = () => source.close();
  if (call.interruption !== null) source.close();
}
