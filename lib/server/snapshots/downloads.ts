import type { Snapshot } from '../../raft/log/snapshot.ts';
import { SerialQueue } from '../../util/serial-queue.ts';
import { Timer } from '../common/timer.ts';
import type { SnapshotContext } from './context.ts';

/** A snapshot is unpinned if no client reads it for this long, because the client may have died. */
export const DOWNLOAD_IDLE_MS = 120_000;

/** A part of the snapshot that has this `index` and `checksum`. */
export type SnapshotRange = Pick<Snapshot, 'index' | 'checksum'> & {
  readonly offset: number;
  readonly length: number;
};

type PinnedSnapshot = {
  readonly snapshot: Snapshot;
  readonly unpin: () => void;
  readonly idleTimer: Timer;
  /** The number of downloads that have not read the last byte yet. */
  downloads: number;
};

type DownloadContext = Pick<SnapshotContext, 'store' | 'clock' | 'onError' | 'raftMetrics'>;

/**
 * Serves snapshots to clients that download a backup. Each snapshot stays pinned while it is read,
 * so that a newer snapshot does not remove its file.
 */
export class SnapshotDownloads {
  readonly #context: DownloadContext;
  readonly #pinned = new Map<string, PinnedSnapshot>();
  /** Reads run one at a time, so that pipelined reads share the chunk that the file has cached. */
  readonly #reads = new SerialQueue();
  #isStopped = false;

  constructor(context: DownloadContext) {
    this.#context = context;
  }

  /** Pins a snapshot for one more download. */
  open(snapshot: Snapshot): void {
    if (this.#isStopped) return;
    const { store, clock } = this.#context;
    const key = keyOf(snapshot);
    const pinned = this.#pinned.getOrInsertComputed(key, () => ({
      snapshot,
      unpin: store.pin(snapshot),
      idleTimer: new Timer(clock, () => this.#release(key)),
      downloads: 0,
    }));
    pinned.downloads += 1;
    pinned.idleTimer.start(DOWNLOAD_IDLE_MS);
  }

  /** Reads up to `length` bytes. Resolves to null if the snapshot is gone or damaged. */
  read(range: SnapshotRange): Promise<Uint8Array | null> {
    const read = this.#reads.run(() => this.#read(range));
    read.catch(this.#context.onError);
    return read;
  }

  stop(): void {
    this.#isStopped = true;
    for (const key of [...this.#pinned.keys()]) this.#release(key);
  }

  async #read(range: SnapshotRange): Promise<Uint8Array | null> {
    const { store, clock, raftMetrics } = this.#context;
    const key = keyOf(range);
    // The download may continue after this node has restarted, or after a long pause.
    if (!this.#pinned.has(key) && store.newest && keyOf(store.newest) === key) {
      this.open(store.newest);
    }
    const pinned = this.#pinned.get(key);
    if (!pinned) return null;
    pinned.idleTimer.start(DOWNLOAD_IDLE_MS);
    const { snapshot } = pinned;
    const { offset, length } = range;
    const bytes =
      offset < snapshot.bytes ? await store.read(snapshot, offset, length) : new Uint8Array(0);
    const isComplete = bytes !== null && offset + bytes.length >= snapshot.bytes;
    if (isComplete && raftMetrics) raftMetrics.backupAt = clock.wall();
    if (isComplete || bytes === null) pinned.downloads -= 1;
    if (pinned.downloads === 0) this.#release(key);
    return bytes;
  }

  #release(key: string): void {
    const pinned = this.#pinned.get(key);
    this.#pinned.delete(key);
    pinned?.idleTimer.stop();
    pinned?.unpin();
  }
}

function keyOf({ index, checksum }: Pick<Snapshot, 'index' | 'checksum'>): string {
  return `${index}-${checksum}`;
}
