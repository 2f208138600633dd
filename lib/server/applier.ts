import { type Entry, recordBytes } from '../raft/log/entry.ts';
import type { Snapshot } from '../raft/log/snapshot.ts';
import type { RaftStatus } from '../raft/state/status.ts';
import type { Index } from '../raft/types.ts';
import type { Applied } from '../storage/state-machine.ts';
import { assert } from '../util/assert.ts';
import { countWithin } from '../util/count-within.ts';
import type { ServiceWorld } from './context.ts';
import type { Decided } from './output-summary.ts';

/**
 * Entries applied at a time: a few milliseconds, so that the loop stays responsive. What came together is answered
 * together, and asked and synced together the next time, so a smaller number would cut batches for good.
 */
const BATCH_ENTRIES_MAX = 1024;
/** Bytes in one: until it is over, all that it changes is in memory several times. */
const BATCH_BYTES_MAX = 1 << 20;
/** Read back from disk at once when a node that has restarted catches up. */
const READ_BYTES = 1 << 20;
/** Entries that wait in memory: a database may be slower than the log for as long as it likes. */
const WAITING_BYTES_MAX = 16 << 20;

export type ApplyWorld = Pick<ServiceWorld, 'machine' | 'log' | 'clock' | 'counts'>;
export type Install = (snapshot: Snapshot) => Promise<void>;

/** Receives the applier's results. An RxJS subscriber has this shape. */
type ApplyListener = {
  next(batch: readonly Applied[]): void;
  error(reason: unknown): void;
  /** True once the node has stopped. */
  readonly closed: boolean;
};

/**
 * A small batch is applied at once. A larger one goes on after the loop has made a trip, and what
 * memory no longer holds (after a restart, or far behind) is read back from the log first: committed
 * entries never change, so they may be read at any time.
 */
export class Applier {
  readonly #world: ApplyWorld;
  readonly #out: ApplyListener;
  readonly #install: Install | undefined;
  readonly #waiting: Entry[][] = [];
  #waitingBytes = 0;
  #upTo: Index;
  #isBusy = false;
  /** The newest one that is not installed yet. */
  #snapshot: Snapshot | null = null;

  constructor(world: ApplyWorld, out: ApplyListener, install?: Install) {
    this.#world = world;
    this.#out = out;
    this.#install = install;
    this.#upTo = world.machine.applied;
  }

  take({ applyBatch, status }: Decided): void {
    if (!applyBatch) return;
    if (applyBatch.install) {
      this.#snapshot = applyBatch.install;
      this.#waiting.length = 0;
      this.#waitingBytes = 0;
    }
    this.#upTo = applyBatch.upTo;
    const bytes = recordBytes(applyBatch.entries);
    if (bytes > 0 && this.#waitingBytes + bytes <= WAITING_BYTES_MAX) {
      this.#waiting.push([...applyBatch.entries]);
      this.#waitingBytes += bytes;
    }
    if (!this.#isBusy) this.#begin(status);
  }

  /** An operator hands its errors down the stream, where they end the node. */
  readonly fail = (reason: unknown): void => this.#out.error(reason);

  /** The leader waits for what a follower writes, and nobody for what it applies: so that comes afterwards. */
  #begin({ role }: RaftStatus): void {
    const { log, clock } = this.#world;
    const writing = role === 'leader' ? null : log.pendingCommit;
    if (!writing) return this.#goOn();
    this.#isBusy = true;
    // how it fails is told to who committed
    const afterwards = (): void => clock.defer(this.#goOn);
    writing.then(afterwards, afterwards);
  }

  readonly #goOn = (): void => {
    // A node that has ended has closed its database.
    if (this.#out.closed) return;
    this.#isBusy = this.#snapshot !== null || this.#world.machine.applied < this.#upTo;
    try {
      if (this.#snapshot) this.#jump(this.#snapshot);
      else if (this.#isBusy) this.#work();
    } catch (reason) {
      this.fail(reason);
    }
  };

  #jump(target: Snapshot): void {
    assert(this.#install !== undefined, 'whoever receives snapshots can install them');
    const landed = (): void => {
      if (this.#snapshot === target) this.#snapshot = null;
      if (!this.#out.closed) this.#out.next([]);
      this.#goOn();
    };
    this.#install(target).then(landed).catch(this.fail);
  }

  /** Applies what makes one transaction. */
  #work(): void {
    const { machine, clock, counts } = this.#world;
    const next = machine.applied + 1;
    const [run] = this.#waiting;
    const held = run?.[0]?.index ?? this.#upTo + 1;
    if (!run || held > next) return this.#readBack(next, held);
    const count = countWithin(
      run.slice(0, BATCH_ENTRIES_MAX),
      ({ bytes }) => bytes,
      BATCH_BYTES_MAX,
    );
    const batch = run.splice(0, count);
    if (run.length === 0) this.#waiting.shift();
    this.#waitingBytes -= recordBytes(batch);
    assert((batch[0] as Entry).index === next, 'entries are applied in order, each once');
    const begunAt = clock.now();
    const applied = machine.apply(batch);
    counts?.recordApply(machine, clock.now() - begunAt);
    this.#out.next(applied);
    if (machine.applied < this.#upTo) clock.defer(this.#goOn);
    else this.#isBusy = false;
  }

  /** Reads the entries from `next` on, as far as they lie before `held`, which is in memory. */
  #readBack(next: Index, held: Index): void {
    const resume = (entries: readonly Entry[]): void => {
      const missing = entries.filter(({ index }) => index < held);
      if (!this.#snapshot) {
        this.#waiting.unshift(missing);
        this.#waitingBytes += recordBytes(missing);
      }
      this.#goOn();
    };
    // a snapshot takes the place of the log, and of what is being read from it
    const giveUp = (reason: unknown): void => (this.#snapshot ? this.#goOn() : this.fail(reason));
    this.#world.log.read(next, READ_BYTES).then(resume, giveUp).catch(this.fail);
  }
}
