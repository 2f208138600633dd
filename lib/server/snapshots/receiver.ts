import { isSameSnapshot, type Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import type { NodeId } from '../../raft/types.ts';
import type { SnapshotDownload } from '../../storage/snapshot/content.ts';
import { type SnapshotContext, sendToPeer } from './context.ts';
import type { SnapshotNews } from './events.ts';

/** Chunks that may be on their way to this node at a time. */
const CREDIT_CHUNKS = 8;

/** A chunk of the leader that this node follows. */
export type Chunk = { readonly from: NodeId; readonly message: Message<'InstallSnapshot'> };

/**
 * Writes the chunks of a leader's snapshot, in order and one after the other, and tells it how much
 * is there. What does not follow is not written, whichever it is: lost, doubled, late, or of another
 * snapshot than the one that is under way.
 */
export class ReceiveSnapshots {
  readonly #site: SnapshotContext;
  #underWay: { readonly snapshot: Snapshot; readonly receiving: SnapshotDownload } | null = null;

  constructor(site: SnapshotContext) {
    this.#site = site;
  }

  /** No more of the one under way need ever come: the next leader may have had the entries. */
  get isOvertaken(): boolean {
    return this.#underWay !== null && this.#underWay.snapshot.index <= this.#site.view().commit;
  }

  /** Takes chunks, and gives up what was overtaken. @returns what was completed. */
  async takeAll(chunks: readonly Chunk[]): Promise<readonly SnapshotNews[]> {
    const completed: SnapshotNews[] = [];
    for (const chunk of chunks) {
      const news = await this.take(chunk);
      if (news) completed.push(news);
    }
    if (this.isOvertaken) await this.#drop();
    return completed;
  }

  async take({ from, message }: Chunk): Promise<SnapshotNews | null> {
    const { snapshot, offset, chunk } = message;
    if (snapshot.index <= this.#site.view().commit) {
      await this.#drop();
      this.#reply(from, snapshot, snapshot.bytes, 'complete');
      return null;
    }
    const receiving = await this.#open(snapshot, from);
    const follows = chunk.length > 0 && offset === receiving.offset;
    if (follows) await receiving.write(chunk);
    const done = receiving.offset;
    const { incoming } = this.#site.traffic;
    if (incoming) incoming.done = done;
    if (done === snapshot.bytes) return this.#finish(receiving, snapshot, from);
    this.#reply(from, snapshot, done, follows ? 'continue' : 'resume');
    return null;
  }

  async #open(snapshot: Snapshot, from: NodeId): Promise<SnapshotDownload> {
    const past = this.#underWay;
    if (past && isSameSnapshot(past.snapshot, snapshot)) return past.receiving;
    await this.#drop();
    const receiving = await this.#site.store.receive(snapshot);
    const { index, bytes } = snapshot;
    this.#site.traffic.incoming = { from, index, bytes, done: receiving.offset };
    this.#underWay = { snapshot, receiving };
    return receiving;
  }

  async #finish(
    receiving: SnapshotDownload,
    snapshot: Snapshot,
    from: NodeId,
  ): Promise<SnapshotNews> {
    this.#forget();
    const isWhole = (await receiving.finish()) === 'complete';
    if (isWhole) this.#reply(from, snapshot, snapshot.bytes, 'complete');
    else this.#reply(from, snapshot, 0, 'resume');
    const inputs = isWhole ? [{ kind: 'SnapshotReceived', snapshot } as const] : [];
    return { kind: isWhole ? 'received' : 'damaged', snapshot, from, inputs };
  }

  /** What is there of it stays, in case it comes again. */
  async #drop(): Promise<void> {
    const past = this.#underWay;
    this.#forget();
    await past?.receiving.suspend();
  }

  #forget(): void {
    this.#underWay = null;
    this.#site.traffic.incoming = null;
  }

  #reply(
    to: NodeId,
    { index, checksum }: Snapshot,
    offset: number,
    result: Message<'InstallSnapshotReply'>['result'],
  ): void {
    const { chunkBytes, view } = this.#site;
    const granted = offset + CREDIT_CHUNKS * chunkBytes;
    const { term } = view();
    const kind = 'InstallSnapshotReply';
    // if it is not taken, the leader asks
    sendToPeer(this.#site, to, { kind, term, index, checksum, offset, granted, result });
  }
}
