import { isSameSnapshot, type Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import type { NodeId } from '../../raft/types.ts';
import type { SnapshotDownload } from '../../storage/snapshot/content.ts';
import { type SnapshotContext, sendToPeer } from './context.ts';
import type { SnapshotEvent } from './events.ts';

/** Chunks that may be on their way to this node at a time. */
const CREDIT_CHUNKS = 8;

/** A chunk of the leader that this node follows. */
export type SnapshotChunk = { readonly from: NodeId; readonly message: Message<'InstallSnapshot'> };

/**
 * Writes the chunks of a leader's snapshot, in order and one after the other, and tells it how much
 * is there. What does not follow is not written, whichever it is: lost, doubled, late, or of another
 * snapshot than the one that is under way.
 */
export class SnapshotReceiver {
  readonly #context: SnapshotContext;
  #current: { readonly snapshot: Snapshot; readonly receiving: SnapshotDownload } | null = null;

  constructor(context: SnapshotContext) {
    this.#context = context;
  }

  /** No more of the one under way need ever come: the next leader may have had the entries. */
  get isObsolete(): boolean {
    return (
      this.#current !== null && this.#current.snapshot.index <= this.#context.getStatus().commit
    );
  }

  /** Takes chunks, and gives up what was overtaken. @returns what was completed. */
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
    const receiving = await this.#open(snapshot, from);
    const isNext = chunk.length > 0 && offset === receiving.offset;
    if (isNext) await receiving.write(chunk);
    const done = receiving.offset;
    const { incoming } = this.#context.traffic;
    if (incoming) incoming.done = done;
    if (done === snapshot.bytes) return this.#finish(receiving, snapshot, from);
    this.#reply(from, snapshot, done, isNext ? 'continue' : 'resume');
    return null;
  }

  async #open(snapshot: Snapshot, from: NodeId): Promise<SnapshotDownload> {
    const previous = this.#current;
    if (previous && isSameSnapshot(previous.snapshot, snapshot)) return previous.receiving;
    await this.#abandon();
    const receiving = await this.#context.store.receive(snapshot);
    const { index, bytes } = snapshot;
    this.#context.traffic.incoming = { from, index, bytes, done: receiving.offset };
    this.#current = { snapshot, receiving };
    return receiving;
  }

  async #finish(
    receiving: SnapshotDownload,
    snapshot: Snapshot,
    from: NodeId,
  ): Promise<SnapshotEvent> {
    this.#clear();
    const isIntact = (await receiving.finish()) === 'complete';
    if (isIntact) this.#reply(from, snapshot, snapshot.bytes, 'complete');
    else this.#reply(from, snapshot, 0, 'resume');
    const inputs = isIntact ? [{ kind: 'SnapshotReceived', snapshot } as const] : [];
    return { kind: isIntact ? 'received' : 'damaged', snapshot, from, inputs };
  }

  /** What is there of it stays, in case it comes again. */
  async #abandon(): Promise<void> {
    const previous = this.#current;
    this.#clear();
    await previous?.receiving.suspend();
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
    // if it is not taken, the leader asks
    sendToPeer(this.#context, to, { kind, term, index, checksum, offset, granted, result });
  }
}
