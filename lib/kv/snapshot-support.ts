import type { Request } from '../protocol/client/request.ts';
import type { ManagedStorage } from '../storage/space/managed-storage.ts';
import type { SnapshotPoint } from '../storage/state-machine.ts';
import { InvariantViolation } from '../util/errors.ts';
import { mayGrowDatabase } from './space/growth.ts';
import { KvStateMachine } from './state-machine.ts';

/** Consumes the next chunk of a byte stream. */
export type WriteBytes = (bytes: Uint8Array) => Promise<void>;

/** The storage of the whole key-value database, which can be copied or replaced. */
export interface DatabaseFile {
  /** Streams a snapshot of the database. See `StateMachine.copy`. */
  copy(write: WriteBytes): Promise<SnapshotPoint>;
  /** Replaces the database with a snapshot and opens the result. See `StateMachine.install`. */
  replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine>;
  /** Measures and reclaims the space of the file. Omitted if the database is not on a disk. */
  readonly storage?: ManagedStorage;
  /** Ends any work of `storage` that is in progress, and rejects further work. */
  stopMaintenance?(): Promise<void>;
}

/** A key-value state machine that supports snapshots and space management of its database file. */
export class SnapshottableKvStateMachine extends KvStateMachine {
  readonly #file: DatabaseFile;
  #replacing: Promise<KvStateMachine> | null = null;
  #isClosing = false;

  constructor({ context }: KvStateMachine, file: DatabaseFile) {
    super(context);
    this.#file = file;
  }

  get managedStorage(): ManagedStorage | undefined {
    return this.#file.storage;
  }

  mayGrow(request: Request): boolean {
    return mayGrowDatabase(this.context.database.queues, request);
  }

  /** Returns whether applying a write in a session would only repeat or refuse an earlier reply. */
  isDuplicate({ session: id, seq }: Request): boolean {
    const session = id === null ? null : this.context.database.sessions.find(id);
    if (session === null || seq === null) return false;
    return seq <= session.replies.floor || session.replies.find(seq) !== null;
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

  /**
   * Aborts any snapshot or restore in progress. Both can take a long time, and both can be retried.
   */
  override async close(): Promise<void> {
    this.#isClosing = true;
    // The caller of `install` handles its error.
    await this.#replacing?.catch(() => {});
    if (this.#file.stopMaintenance) await this.#file.stopMaintenance();
    await super.close();
  }
}
