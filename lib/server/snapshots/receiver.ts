import { isSameSnapshot, type Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import type { NodeId } from '../../raft/types.ts';
import type { SnapshotDownload } from '../../storage/snapshot/content.ts';
import { type SnapshotContext, sendToPeer } from './context.ts';
import type { SnapshotEvent } from './events.ts';

/** The flow control window: the number of chunks that the leader may have in flight. */
const CREDIT_CHUNKS = 8;

/** A snapshot chunk from this node's current leader. */
export type SnapshotChunk = { readonly from: NodeId; readonly message: Message<'InstallSnapshot'> };

/**
 * Writes the chunks of a leader's snapshot in order, and acknowledges the offset reached. A chunk
 * at any other offset (after a loss, or because it is a duplicate, late, or from another snapshot)
 * is not written, and the reply asks the leader to resume at the expected offset.
 */
export class SnapshotReceiver {
  readonly #context: SnapshotContext;
  #current: { readonly snapshot: Snapshot; readonly download: SnapshotDownload } | null = null;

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
    const { snapshot, offset, chunk } = message;
    if (snapshot.index <= this.#context.getStatus().commit) {
      await this.#abandon();
      this.#reply(from, snapshot, snapshot.bytes, 'complete');
      return null;
    }
    const download = await this.#open(snapshot, from);
    const isNext = chunk.length > 0 && offset === download.offset;
    if (isNext) await download.write(chunk);
    const receivedBytes = download.offset;
    const { incoming } = this.#context.traffic;
    if (incoming) incoming.done = receivedBytes;
    if (receivedBytes === snapshot.bytes) return this.#finish(download, snapshot, from);
    this.#reply(from, snapshot, receivedBytes, isNext ? 'continue' : 'resume');
    return null;
  }

  async #open(snapshot: Snapshot, from: NodeId): Promise<SnapshotDownload> {
    const previous = this.#current;
    if (previous && isSameSnapshot(previous.snapshot, snapshot)) return previous.download;
    await this.#abandon();
    const download = await this.#context.store.receive(snapshot);
    const { index, bytes } = snapshot;
    this.#context.traffic.incoming = { from, index, bytes, done: download.offset };
    this.#current = { snapshot, download };
    return download;
  }

  async #finish(
    download: SnapshotDownload,
    snapshot: Snapshot,
    from: NodeId,
  ): Promise<SnapshotEvent> {
    this.#clear();
    const isIntact = (await download.finish()) === 'complete';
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
    this.#context.traffic.incoming = null;
  }

  #reply(
    to: NodeId,
    { index, checksum }: Snapshot,
    offset: number,
    result: Message<'InstallSnapshotReply'>['result'],
  ): void {
    const { chunkBytes, getStatus } = this.#context;
    const granted = offset + CREDIT_CHUNKS * chunkBytes;
    const { term } = getStatus();
    const kind = 'InstallSnapshotReply';
    // If this reply is lost, the leader probes again.
    sendToPeer(this.#context, to, { kind, term, index, checksum, offset, granted, result });
  }
}
