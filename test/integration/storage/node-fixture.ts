import type { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import type { RecoveredLog } from '../../../lib/storage/log-store.ts';
import { type RecoveredNode, recoverNode } from '../../../lib/storage/recover-node.ts';
import type { SnapshotDownload } from '../../../lib/storage/snapshot/content.ts';
import { createLog } from '../../../lib/storage/wal/segment-writer.ts';
import { openInMemory } from '../../sim/env/database-memory.ts';
import { FileTables } from '../../sim/env/file-tables.ts';
import { generatedEntries, generatedEntry } from '../../support/generated-log.ts';
import { createMemoryStateMachine, LIMITS } from '../../unit/kv/state-machine-fixture.ts';
import {
  hard,
  hasLog,
  ManualTimer,
  OWNER,
  readRange,
  write,
} from '../../unit/storage/wal-fixture.ts';
import { initialConfiguration } from './snapshot-fixture.ts';

/** The storage of a node, which outlives its processes. */
export type NodeDisks = {
  readonly wal: MemoryDisk;
  readonly snapshots: MemoryDisk;
  readonly tables: FileTables;
};

export function createDisks(): NodeDisks {
  return { wal: new MemoryDisk(), snapshots: new MemoryDisk(), tables: new FileTables() };
}

/** Returns the storage as the next process finds it after a kill. */
export function restarted({ wal, snapshots, tables }: NodeDisks): NodeDisks {
  return { wal: wal.restart(), snapshots: snapshots.restart(), tables };
}

/** The storage layer of one node process. Its log holds generated entries, all in term 1. */
export class NodeProcess {
  readonly recovered: RecoveredNode;
  readonly stateMachine: SnapshottableKvStateMachine;
  #last: number;

  constructor(recovered: RecoveredNode, stateMachine: SnapshottableKvStateMachine) {
    this.recovered = recovered;
    this.stateMachine = stateMachine;
    this.#last = recovered.log.last.index;
  }

  static async start({ wal, snapshots, tables }: NodeDisks): Promise<NodeProcess> {
    const stateMachine = openInMemory(tables, LIMITS);
    const openStateMachine = async () => stateMachine;
    const options = {
      owner: OWNER,
      segmentBytes: 4096,
      tailBytes: 1 << 20,
      timer: new ManualTimer(),
      inThreadBytes: 0,
    };
    if (!(await hasLog(wal))) await createLog(wal, OWNER, options.segmentBytes);
    const recovered = await recoverNode({ wal, snapshots, openStateMachine }, options);
    return new NodeProcess(recovered, stateMachine);
  }

  get log(): RecoveredLog {
    return this.recovered.log;
  }

  /** Stores the entries up to `index`, one per batch, and applies them. */
  async store(index: number): Promise<void> {
    const { store } = this.log;
    if (this.#last === 0) await store.commit([write([], hard(1))]);
    while (this.#last < index) {
      this.#last += 1;
      await store.commit([write(generatedEntries(this.#last, this.#last))]);
    }
    await this.applyAll();
  }

  /** Applies the rest of the log, as a node does after it starts. */
  async applyAll(): Promise<void> {
    const from = this.stateMachine.applied + 1;
    if (from > this.#last) return;
    this.stateMachine.apply(await readRange(this.log.store, from, this.#last));
  }

  async snapshot(): Promise<void> {
    await this.recovered.snapshots.create(initialConfiguration);
  }

  async compact(index: number): Promise<void> {
    const base = await this.log.store.compact(index);
    await this.recovered.snapshots.setLogBase(base.index);
  }

  /** Receives and installs the newest snapshot of another node. */
  async installFrom(from: NodeProcess): Promise<void> {
    await this.receive(from);
    await this.resetTo(from);
  }

  async receive(from: NodeProcess): Promise<void> {
    const snapshot = from.recovered.snapshots.newest;
    if (snapshot === null) throw new Error('there is no snapshot to send');
    const download: SnapshotDownload = await this.recovered.snapshots.receive(snapshot);
    while (download.offset < snapshot.bytes) {
      const bytes = await from.recovered.snapshots.read(snapshot, download.offset, 1000);
      await download.write(bytes ?? Buffer.alloc(0));
    }
    const result = await download.finish();
    if (result !== 'complete') throw new Error(`received a ${result} snapshot`);
  }

  async resetTo(from: NodeProcess): Promise<void> {
    const { newest } = from.recovered.snapshots;
    if (newest === null) throw new Error('there is no snapshot to install');
    const { index, term } = newest;
    await this.log.store.commit([{ ...write([]), base: { index, term } }]);
    await this.recovered.snapshots.install(newest);
    await this.recovered.snapshots.setLogBase(index);
    this.#last = index;
  }

  /**
   * Checks that the log and state machine match the generated log up to `last`. Returns any
   * mismatch.
   */
  async findProblem(last: number): Promise<string | null> {
    const { log, snapshot } = this.recovered;
    if (log.last.index !== last) return `the log ends at ${log.last.index}, not at ${last}`;
    if (log.base.index > (snapshot?.index ?? 0)) {
      return `there is a gap between the snapshot of ${snapshot?.index} and ${log.base.index}`;
    }
    for (let index = log.base.index + 1; index <= last; index += 1) {
      const [entry] = await readRange(log.store, index, index);
      if (!entry || !Buffer.from(entry.record).equals(generatedEntry(index).record)) {
        return `entry ${index} differs from the generated one`;
      }
    }
    await this.applyAll();
    const expected = createMemoryStateMachine();
    if (last > 0) expected.apply(generatedEntries(1, last));
    return this.stateMachine.digest() === expected.digest()
      ? null
      : 'the state machine has the wrong state';
  }
}
