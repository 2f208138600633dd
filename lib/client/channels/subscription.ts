import { StoredValue } from '../../protocol/client/stored-value.ts';
import { unpack } from '../../protocol/msgpack/decode.ts';
import { scanArray } from '../../protocol/msgpack/scan.ts';
import { Span } from '../../protocol/msgpack/span.ts';
import { onAbort } from '../abort.ts';
import { DONE, type ItemStream, PullStream } from '../item-stream.ts';
import { clientError } from '../request.ts';

/** The messages of a channel. */
export interface ChannelSubscription<Value = unknown> extends ItemStream<Value> {
  /** Resolves once the nodes that can be reached have received the subscription. */
  readonly ready: Promise<void>;
}

/** The limit on the messages that wait for a slow consumer. Further ones become a gap. */
const BUFFER_BYTES_MAX = 32 << 20;
/** Roughly the memory that a buffered batch needs in addition to its values. */
const BATCH_OVERHEAD_BYTES = 200;

/** An encoded list of values, which all subscriptions share. The first `skip` are duplicates. */
export type Batch = { readonly values: Uint8Array; readonly skip: number };

type Options = {
  readonly signal: AbortSignal | null;
  readonly onGap: () => void;
  readonly rawValues: boolean;
};

/** Buffers messages and gaps in order, and decodes the messages when the consumer reaches them. */
export class ActiveSubscription extends PullStream<unknown> implements ChannelSubscription {
  readonly ready: Promise<void>;
  readonly #options: Options;
  #buffer: (Batch | 'gap')[] = [];
  #consumedCount = 0;
  #bufferedBytes = 0;
  /** The decoded values of the current batch, and the position of the next one. */
  #values: readonly unknown[] = [];
  #position = 0;
  #end: { readonly reason: unknown } | 'done' | null = null;
  readonly #stopListening: (() => void) | null;
  resolveReady: () => void = () => {};
  #rejectReady: (reason: unknown) => void = () => {};
  onEnded = (): void => {};

  constructor(options: Options) {
    super();
    const { signal } = options;
    this.#options = options;
    this.ready = new Promise((resolve, reject) => {
      this.resolveReady = resolve;
      this.#rejectReady = reject;
    });
    this.ready.catch(() => {}); // The consumer also receives the error.
    this.#stopListening = signal && onAbort(signal, () => this.close());
    if (signal?.aborted) this.close();
  }

  get hasEnded(): boolean {
    return this.#end !== null;
  }

  push(batch: Batch): void {
    if (this.#bufferedBytes >= BUFFER_BYTES_MAX) return this.pushGap();
    this.#bufferedBytes += batch.values.length + BATCH_OVERHEAD_BYTES;
    this.#buffer.push(batch);
    this.wake();
  }

  pushGap(): void {
    if (this.#buffer.at(-1) !== 'gap') this.#buffer.push('gap');
    this.wake();
  }

  /** Ends the stream with an error, after the buffered messages. */
  fail(reason: unknown): void {
    if (!this.hasEnded) this.#finish({ reason }, reason);
  }

  close(): void {
    this.#buffer = [];
    this.#values = [];
    this.#consumedCount = 0;
    const message = 'the subscription was closed before it was ready';
    if (this.hasEnded) this.#end = 'done';
    else this.#finish('done', clientError('subscribe', 'CLOSED', message));
  }

  #finish(end: 'done' | { readonly reason: unknown }, reason: unknown): void {
    this.#end = end;
    this.#stopListening?.();
    this.#rejectReady(reason);
    this.wake();
    this.onEnded();
  }

  protected take(): IteratorResult<unknown, undefined> | null {
    while (this.#position >= this.#values.length) {
      const next = this.#shift();
      if (next === undefined) return this.#takeEnd();
      if (next === 'gap') this.#reportGap();
      else {
        this.#bufferedBytes -= next.values.length + BATCH_OVERHEAD_BYTES;
        this.#values = decodeValues(next.values, this.#options.rawValues);
        this.#position = next.skip;
      }
    }
    return { done: false, value: this.#values[this.#position++] };
  }

  #shift(): Batch | 'gap' | undefined {
    const next = this.#buffer[this.#consumedCount];
    if (next === undefined) return undefined;
    this.#consumedCount += 1;
    if (this.#consumedCount * 2 >= this.#buffer.length) {
      this.#buffer.splice(0, this.#consumedCount);
      this.#consumedCount = 0;
    }
    return next;
  }

  #reportGap(): void {
    const { onGap } = this.#options;
    try {
      onGap();
    } catch (reason) {
      // A `for await` loop does not close a stream that throws.
      this.close();
      throw reason;
    }
  }

  #takeEnd(): IteratorResult<unknown, undefined> | null {
    const end = this.#end;
    this.#values = [];
    if (end === null) return null;
    this.#end = 'done';
    if (end === 'done') return DONE;
    throw end.reason;
  }
}

/** The bytes are a list that `decodeChannelEvent` has validated. */
function decodeValues(bytes: Uint8Array, rawValues: boolean): readonly unknown[] {
  if (!rawValues) return (unpack(bytes) as { readonly value: unknown[] }).value;
  const items = scanArray(Span.of(bytes), bytes.length) as readonly Span[];
  return items.map((item) => new StoredValue(Buffer.from(item.toRaw().bytes)));
}
