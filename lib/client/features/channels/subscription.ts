import { StoredValue } from '../../../protocol/client/stored-value.ts';
import { unpack } from '../../../protocol/msgpack/decode.ts';
import { scanArray } from '../../../protocol/msgpack/scan.ts';
import { Span } from '../../../protocol/msgpack/span.ts';
import type { ItemStream } from '../../common/item-stream.ts';
import { BufferedStream } from '../feeds/buffered-stream.ts';

/** The messages of a channel. */
export interface ChannelSubscription<Value = unknown> extends ItemStream<Value> {
  /** Resolves once the nodes that can be reached have received the subscription. */
  readonly ready: Promise<void>;
}

/** The limit on the messages that wait for a slow consumer. Further ones become a gap. */
const BUFFER_BYTES_MAX = 32 << 20;

/** An encoded list of values, which all subscriptions share. The first `skip` are duplicates. */
export type EncodedValues = {
  readonly values: Uint8Array;
  readonly bytes: number;
  readonly skip: number;
};

const GAP: EncodedValues = { values: new Uint8Array(), bytes: 0, skip: 0 };
const NO_VALUES: readonly unknown[] = [];

type Options = {
  readonly signal: AbortSignal | null;
  readonly onGap: () => void;
  readonly rawValues: boolean;
};

/** Buffers messages and gaps in order, and decodes the messages when the consumer reaches them. */
export class ActiveSubscription
  extends BufferedStream<unknown, EncodedValues>
  implements ChannelSubscription
{
  readonly #options: Options;
  /** The decoded values of the current batch, and the position of the next one. */
  #values = NO_VALUES;
  #position = 0;

  constructor(options: Options) {
    super('subscribe', BUFFER_BYTES_MAX, options.signal);
    this.#options = options;
  }

  push(batch: EncodedValues): void {
    if (this.isFull) this.pushGap();
    else this.append(batch);
  }

  pushGap(): void {
    if (this.newest !== GAP) this.append(GAP);
  }

  /** If `ready` was rejected, only a gap can notify the application that messages now arrive. */
  override resolveReady(): void {
    if (this.isReadyRejected) this.pushGap();
    super.resolveReady();
  }

  override close(): void {
    this.#values = NO_VALUES;
    super.close();
  }

  protected take(): IteratorResult<unknown, undefined> | null {
    while (this.#position >= this.#values.length) {
      this.#values = NO_VALUES;
      const next = this.shift();
      if (next === undefined) return this.takeEnd();
      if (next === GAP) this.#reportGap();
      else {
        this.#values = decodeValues(next.values, this.#options.rawValues);
        this.#position = next.skip;
      }
    }
    return { done: false, value: this.#values[this.#position++] };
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
}

/** The bytes are a list that `decodeChannelEvent` has validated. */
function decodeValues(bytes: Uint8Array, rawValues: boolean): readonly unknown[] {
  if (!rawValues) return (unpack(bytes) as { readonly value: unknown[] }).value;
  const items = scanArray(Span.of(bytes), bytes.length) as readonly Span[];
  return items.map((item) => new StoredValue(Buffer.from(item.toRaw().bytes)));
}
