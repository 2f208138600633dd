import type { SnapshotPoint } from '../storage/state-machine.ts';
import { InvariantViolation } from '../util/errors.ts';
import { KvStateMachine } from './state-machine.ts';

/** Takes bytes, one after the other. */
export type WriteBytes = (bytes: Uint8Array) => Promise<void>;

/** What lies under the key-value database as a whole. */
export interface DatabaseFile {
  /** See `StateMachine.copy`. */
  copy(write: WriteBytes): Promise<SnapshotPoint>;
  /** See `StateMachine.install`. @returns the database that lies there then. */
  replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine>;
}

/** The key-value database together with what it lies in, so that it has snapshots. */
export class SnapshottableKvStateMachine extends KvStateMachine {
  readonly #file: DatabaseFile;
  #replacing: Promise<KvStateMachine> | null = null;
  #isClosing = false;

  constructor({ context }: KvStateMachine, file: DatabaseFile) {
    super(context);
    this.#file = file;
  }

  async copy(write: WriteBytes): Promise<SnapshotPoint> {
    this.#assertOpen();
    return this.#file.copy(async (bytes) => {
      await write(bytes);
      this.#assertOpen();
    });
  }

  async install(content: AsyncIterable<Uint8Array>): Promise<void> {
    this.#assertOpen();
    this.#replacing = this.#file.replace(this.#untilClosed(content));
    this.context = (await this.#replacing).context;
  }

  async *#untilClosed(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const bytes of content) {
      this.#assertOpen();
      yield bytes;
    }
  }

  #assertOpen(): void {
    if (this.#isClosing)
      throw new InvariantViolation('the database was closed during a snapshot operation');
  }

  /** Breaks off what copies or replaces the state, which may take long: both can be done anew. */
  override async close(): Promise<void> {
    this.#isClosing = true;
    // how it ends is told to who asked for it
    await this.#replacing?.catch(() => {});
    await super.close();
  }
}
