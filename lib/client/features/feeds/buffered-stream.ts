import { onAbort } from '../../common/abort.ts';
import { DONE, PullStream } from '../../common/item-stream.ts';
import { clientError } from '../../common/request.ts';

/** Roughly the memory that a buffered entry needs in addition to its encoded size. */
const ENTRY_OVERHEAD_BYTES = 200;

/** A stream with `ready`, a bounded buffer and an end. A subclass turns its entries into items. */
export abstract class BufferedStream<
  Item,
  Entry extends { readonly bytes: number },
> extends PullStream<Item> {
  readonly ready: Promise<void>;
  protected isReadyRejected = false;
  readonly #op: string;
  readonly #bytesMax: number;
  readonly #stopListening: (() => void) | null;
  #settleReady: { resolve(): void; reject(reason: unknown): void } | null = null;
  #buffer: Entry[] = [];
  #consumedCount = 0;
  #bufferedBytes = 0;
  #end: { readonly reason: unknown } | 'done' | null = null;
  onEnded: (() => void) | null = null;

  constructor(op: string, bytesMax: number, signal: AbortSignal | null) {
    super();
    this.#op = op;
    this.#bytesMax = bytesMax;
    this.ready = new Promise((resolve, reject) => {
      this.#settleReady = { resolve, reject };
    });
    this.ready.catch(() => {}); // The application need not await it.
    this.#stopListening = signal && onAbort(signal, () => this.close());
    if (signal?.aborted) this.#discard();
  }

  get hasEnded(): boolean {
    return this.#end !== null;
  }

  resolveReady(): void {
    this.#settleReady?.resolve();
    this.#settleReady = null;
  }

  /** Rejects `ready` if it is pending, and leaves the stream open. */
  rejectReady(reason: unknown): void {
    this.isReadyRejected ||= this.#settleReady !== null;
    this.#settleReady?.reject(reason);
    this.#settleReady = null;
  }

  /** Ends the stream with an error, after the buffered entries. */
  fail(reason: unknown): void {
    if (this.hasEnded) return;
    this.rejectReady(reason);
    this.#finish({ reason });
  }

  close(): void {
    this.#discard();
  }

  #discard(): void {
    this.#buffer = [];
    this.#consumedCount = 0;
    const message = 'the subscription was closed before it was ready';
    if (this.#settleReady) this.rejectReady(clientError(this.#op, 'CLOSED', message));
    if (this.hasEnded) this.#end = 'done';
    else this.#finish('done');
  }

  #finish(end: 'done' | { readonly reason: unknown }): void {
    this.#end = end;
    this.#stopListening?.();
    this.wake();
    this.onEnded?.();
  }

  /** Whether the subclass must record a loss instead of further entries. */
  protected get isFull(): boolean {
    return this.#bufferedBytes >= this.#bytesMax;
  }

  protected get newest(): Entry | undefined {
    return this.#buffer.at(-1);
  }

  protected append(entry: Entry): void {
    this.#bufferedBytes += weigh(entry);
    // An empty array would grow by 17 slots, for each of thousands of quiet streams.
    if (this.#buffer.length === 0) this.#buffer = [entry];
    else this.#buffer.push(entry);
    this.wake();
  }

  protected shift(): Entry | undefined {
    const next = this.#buffer[this.#consumedCount];
    if (next === undefined) return undefined;
    this.#bufferedBytes -= weigh(next);
    this.#consumedCount += 1;
    if (this.#consumedCount * 2 >= this.#buffer.length) {
      this.#buffer = this.#buffer.slice(this.#consumedCount);
      this.#consumedCount = 0;
    }
    return next;
  }

  /** Returns the result of `take` for an empty buffer. */
  protected takeEnd(): typeof DONE | null {
    const end = this.#end;
    if (end === null) return null;
    this.#end = 'done';
    if (end === 'done') return DONE;
    throw end.reason;
  }
}

/** The record of a loss has no bytes, and takes no room from the entries that follow it. */
function weigh({ bytes }: { readonly bytes: number }): number {
  return bytes === 0 ? 0 : bytes + ENTRY_OVERHEAD_BYTES;
}
