import { isSameSnapshot, type Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import type { Millis, NodeId, Term } from '../../raft/types.ts';
import type { SnapshotDownload } from '../../storage/snapshot/content.ts';
import { CHECK_MS } from '../../storage/space/intervals.ts';
import { isNoSpaceError } from '../../storage/space/volume.ts';
import { computeInstallable } from '../disk/budget.ts';
import type { SnapshotEvent } from '../observability/snapshot-events.ts';
import { type SnapshotContext, sendToPeer } from './context.ts';

/** The flow control window: the number of chunks that the leader may have in flight. */
const CREDIT_CHUNKS = 8;

/** A snapshot chunk from this node's current leader. */
export type SnapshotChunk = { readonly from: NodeId; readonly message: Message<'InstallSnapshot'> };

/**
 * Writes the chunks of a leader's snapshot in order, and acknowledges the offset reached. A chunk
 * at any other offset (after a loss, or because it is a duplicate, late, or from another snapshot)
 * is not written, and the reply asks the leader to resume at the expected offset.
 *
 * While the disk has no room for the snapshot (see `computeInstallable`), the replies grant no
 * credit. The leader then sends only probes, and the transfer continues once there is room.
 */
export class SnapshotReceiver {
  readonly #context: SnapshotContext;
  #current: { readonly snapshot: Snapshot; readonly download: SnapshotDownload } | null = null;
  /** The last completed transfer. Probes for it queue up while its file is verified and synced. */
  #completed: { readonly snapshot: Snapshot; readonly term: Term } | null = null;
  /** The index of the last snapshot for which a lack of space was logged. */
  #reportedIndex = 0;
  #retryAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: SnapshotContext) {
    this.#context = context;
  }

  /**
   * True if this node has already committed the incoming snapshot's index. The remaining chunks may
   * then never arrive.
   */
  get isObsolete(): boolean {
    return (
      this.#current !== null && this.#current.snapshot.index <= this.#context.getStatus().commit
    );
  }

  /** Writes chunks, abandons an obsolete transfer, and returns the completed transfers. */
  async receiveAll(chunks: readonly SnapshotChunk[]): Promise<readonly SnapshotEvent[]> {
    const completed: SnapshotEvent[] = [];
    for (const chunk of chunks) {
      const event = await this.receive(chunk);
      if (event) completed.push(event);
    }
    if (this.isObsolete) await this.#abandon();
    return completed;
  }

  async receive({ from, message }: SnapshotChunk): Promise<SnapshotEvent | null> {
    const { snapshot, term } = message;
    const isCompleted =
      this.#completed?.term === term && isSameSnapshot(this.#completed.snapshot, snapshot);
    if (isCompleted || snapshot.index <= this.#context.getStatus().commit) {
      await this.#abandon();
      this.#reply(from, snapshot, snapshot.bytes, 'complete');
      return null;
    }
    const outcome = await this.#write({ from, message });
    const current = this.#current;
    const download =
      current && isSameSnapshot(current.snapshot, snapshot) ? current.download : null;
    const receivedBytes = download?.offset ?? 0;
    const { incoming } = this.#context.transfers;
    if (incoming) incoming.done = receivedBytes;
    if (outcome === 'no-room') this.#reply(from, snapshot, receivedBytes, 'resume', false);
    else if (download?.offset === snapshot.bytes) return this.#finish(download, message, from);
    else this.#reply(from, snapshot, receivedBytes, outcome);
    return null;
  }

  /** Writes the chunk if it is the next one, and if the disk has room for the rest. */
  async #write({ from, message }: SnapshotChunk): Promise<'continue' | 'resume' | 'no-room'> {
    const { snapshot, offset, chunk } = message;
    const { clock, logger } = this.#context;
    if (clock.now() < this.#retryAt) return 'no-room';
    try {
      const download = await this.#open(snapshot, from);
      if (!(await this.#checkRoom(snapshot))) return 'no-room';
      if (chunk.length === 0 || offset !== download.offset) return 'resume';
      await download.write(chunk);
      return 'continue';
    } catch (reason) {
      if (!isNoSpaceError(reason)) throw reason;
      // Resuming rewrites the partial file, so it is not tried at once.
      this.#retryAt = clock.now() + CHECK_MS.idle;
      logger.warn('snapshot.interrupted', { index: snapshot.index, reason: reason.message });
      await this.#abandon();
      return 'no-room';
    }
  }

  async #checkRoom({ index, bytes }: Snapshot): Promise<boolean> {
    const { space, store, logger, isBuiltInMachine } = this.#context;
    if (!space) return true;
    const disk = space.measure();
    const installable = computeInstallable(disk, isBuiltInMachine === true);
    space.gauges.awaitedSnapshot.set({ bytes: bytes > installable ? bytes : null });
    // The room includes that of the previous snapshot.
    if (bytes + disk.snapshots > installable) await store.removeFallback();
    if (bytes <= installable) return true;
    if (index === this.#reportedIndex) return false;
    this.#reportedIndex = index;
    // Each further byte of a snapshot is stored twice, and enlarges the shares that must stay free.
    const required = disk.free + 3 * (bytes - installable);
    logger.error('snapshot.no-space', { index, bytes, free: disk.free, required });
    return false;
  }

  async #open(snapshot: Snapshot, from: NodeId): Promise<SnapshotDownload> {
    const previous = this.#current;
    if (previous && isSameSnapshot(previous.snapshot, snapshot)) return previous.download;
    await this.#abandon();
    const download = await this.#context.store.receive(snapshot);
    const { index, bytes } = snapshot;
    this.#context.transfers.incoming = { from, index, bytes, done: download.offset };
    this.#current = { snapshot, download };
    return download;
  }

  async #finish(
    download: SnapshotDownload,
    { snapshot, term }: Message<'InstallSnapshot'>,
    from: NodeId,
  ): Promise<SnapshotEvent> {
    this.#clear();
    const isIntact = (await download.finish()) === 'complete';
    if (isIntact) this.#completed = { snapshot, term };
    if (isIntact) this.#reply(from, snapshot, snapshot.bytes, 'complete');
    else this.#reply(from, snapshot, 0, 'resume');
    const inputs = isIntact ? [{ kind: 'SnapshotReceived', snapshot } as const] : [];
    return { kind: isIntact ? 'received' : 'damaged', snapshot, from, inputs };
  }

  /** Abandons the transfer. The partial file is kept, so that the transfer can resume. */
  async #abandon(): Promise<void> {
    const previous = this.#current;
    this.#clear();
    await previous?.download.suspend();
  }

  #clear(): void {
    this.#current = null;
    this.#context.transfers.incoming = null;
    this.#context.space?.gauges.awaitedSnapshot.set({ bytes: null });
  }

  #reply(
    to: NodeId,
    { index, checksum }: Snapshot,
    offset: number,
    result: Message<'InstallSnapshotReply'>['result'],
    hasRoom = true,
  ): void {
    const { chunkBytes, clock, getStatus } = this.#context;
    const granted = offset + (hasRoom ? CREDIT_CHUNKS * chunkBytes : 0);
    const { term } = getStatus();
    const kind = 'InstallSnapshotReply';
    // If this reply is lost, the leader probes again.
    sendToPeer(this.#context, to, {
      kind,
      term,
      index,
      checksum,
      offset,
      granted,
      result,
      repliedAt: Math.round(clock.now()),
    });
  }
}
