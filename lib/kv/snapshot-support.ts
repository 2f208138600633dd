import type { SnapshotPoint } from '../storage/state-machine.ts';
import { InvariantViolation } from '../util/errors.ts';
import { KeyValueMachine } from './state-machine.ts';

/** Takes bytes, one after the other. */
export type WriteBytes = (bytes: Uint8Array) => Promise<void>;

/** What lies under the key-value database as a whole. */
export interface Image {
  /** See `StateMachine.copy`. */
  copy(write: WriteBytes): Promise<SnapshotPoint>;
  /** See `StateMachine.install`. @returns the database that lies there then. */
  replace(content: AsyncIterable<Uint8Array>): Promise<KeyValueMachine>;
}

/** The key-value database together with what it lies in, so that it has snapshots. */
export class ReplaceableMachine extends KeyValueMachine {
  readonly #image: Image;
  #replacing: Promise<KeyValueMachine> | null = null;
  #isClosing = false;

  constructor({ open }: KeyValueMachine, image: Image) {
    super(open);
    this.#image = image;
  }

  async copy(write: WriteBytes): Promise<SnapshotPoint> {
    this.#mustBeOpen();
    return this.#image.copy(async (bytes) => {
      await write(bytes);
      this.#mustBeOpen();
    });
  }

  async install(content: AsyncIterable<Uint8Array>): Promise<void> {
    this.#mustBeOpen();
    this.#replacing = this.#image.replace(this.#untilClosed(content));
    this.open = (await this.#replacing).open;
  }

  async *#untilClosed(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const bytes of content) {
      this.#mustBeOpen();
      yield bytes;
    }
  }

  #mustBeOpen(): void {
    if (this.#isClosing) throw new InvariantViolation('the database was closed meanwhile');
  }

  /** Breaks off what copies or replaces the state, which may take long: both can be done anew. */
  override async close(): Promise<void> {
    this.#isClosing = true;
    // how it ends is told to who asked for it
    await this.#replacing?.catch(() => {});
    await super.close();
  }
}
