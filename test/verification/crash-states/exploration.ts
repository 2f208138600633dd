import { type DiskOperation, MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { EMPTY_LOG, type LogModel } from '../../integration/storage/wal-model.ts';
import { createDiskWith, forkDisk } from '../../sim/env/disk-images.ts';
import { type CrashState, enumerateCrashStates, stateKey } from './disk-states.ts';
import {
  bitFlips,
  type CorruptedLog,
  type Crash,
  kills,
  powerCuts,
  sectorFaults,
} from './faults.ts';
import {
  type DiskObserver,
  type ExpectedLog,
  type LogOperation,
  LogProcess,
  type ProcessSetting,
} from './operations.ts';

/** A violated rule, with everything needed to reproduce it. */
export type CrashFailure = {
  readonly rule: string;
  readonly setting: ProcessSetting;
  readonly operations: readonly LogOperation[];
  /** One line per step. The last line describes the violation. */
  readonly trace: readonly string[];
};

const DURABILITY = 'after any crash, the log has every acknowledged write and no partial commit';
const NO_SILENT_LOSS = 'a corrupted log either fails recovery or is recovered in full';
const RECOVERABILITY = 'after any crash, the log opens and accepts writes';

/** A disk state that a starting process may find. */
type CrashCase = {
  readonly start: Crash['start'];
  readonly expected: ExpectedLog;
  /** The number of processes that have used the disk before. */
  readonly depth: number;
  readonly trace: () => readonly string[];
};

/** The number of consecutive crashes: one during the sequence, and one during or after recovery. */
const DEPTH_MAX = 2;
/**
 * Operations that run after a recovery, to check that the log still works and survives another
 * crash.
 */
const FOLLOW_UPS: readonly (readonly LogOperation[])[] = [
  ['large'],
  ['small', 'large'],
  ['replace'],
];
const DEFAULT_SETTING: ProcessSetting = { segmentBytes: 4096, inThreadBytes: 0, spare: 'between' };

/**
 * Runs operations on a log, and recovers from every state that a power failure, a kill or a failed
 * sync could leave at each disk operation. Cases with the same files and the same expected contents
 * are checked only once.
 */
export class Exploration {
  sequences = 0;
  /** The number of crash states that were generated, and the number of distinct ones. */
  states = 0;
  distinct = 0;
  /** The number of corrupted logs that were checked. */
  rotten = 0;
  failure: CrashFailure | null = null;
  readonly #isOutOfTime: () => boolean;
  readonly #seen = new Set<string>();
  readonly #expectations = new Map<string, number>();
  readonly #expectationIds = new WeakMap<ExpectedLog, number>();
  #cases: CrashCase[] = [];
  /** The setting and operations of the current sequence. */
  #setting: ProcessSetting = DEFAULT_SETTING;
  #operations: readonly LogOperation[] = [];
  #writesAfterRecovery = true;

  constructor(isOutOfTime: () => boolean = () => false) {
    this.#isOutOfTime = isOutOfTime;
  }

  /**
   * Runs one sequence on an empty disk. Crashes are injected only during its last operation,
   * because shorter sequences cover the earlier ones.
   *
   * @param writesAfterRecovery whether to also run `FOLLOW_UPS` after each recovery.
   * @returns false if a rule was violated or time ran out.
   */
  async run(
    setting: ProcessSetting,
    operations: readonly LogOperation[],
    writesAfterRecovery = true,
  ): Promise<boolean> {
    this.sequences += 1;
    this.#setting = setting;
    this.#operations = operations;
    this.#writesAfterRecovery = writesAfterRecovery;
    const start: CrashCase['start'] = (options) => new MemoryDisk(options);
    const expected = { acknowledged: EMPTY_LOG, attempted: EMPTY_LOG };
    const trace = () => [`a new disk, ${JSON.stringify(setting)}`];
    const empty = { start, expected, depth: 0, trace };
    const logProcess = await this.#runProcess(empty, operations);
    if (logProcess !== null) await this.#injectCorruption(forkDisk(logProcess.disk));
    if (operations.length > 0) await this.#failSyncs(empty);
    // Search breadth first, so that the first failure has the shortest trace.
    for (let next = 0; next < this.#cases.length && this.failure === null; next += 1) {
      if (this.#isOutOfTime()) return false;
      await this.#checkCase(this.#cases[next] as CrashCase);
    }
    this.#cases = [];
    return this.failure === null;
  }

  /**
   * Recovers from a crash state, checks the log's contents, and then checks that it accepts writes.
   */
  async #checkCase(crashCase: CrashCase): Promise<void> {
    this.distinct += 1;
    const logProcess = await this.#runProcess(crashCase, []);
    if (logProcess === null || crashCase.depth >= DEPTH_MAX || !this.#writesAfterRecovery) return;
    if (!this.#isNew(`after ${stateKey(logProcess.disk)}`)) return;
    const copy = forkDisk(logProcess.disk);
    const start: CrashCase['start'] = (options) => forkDisk(copy, options);
    const trace = () => [...crashCase.trace(), 'recovery, then another restart'];
    const next = { ...crashCase, start, expected: logProcess.expected, trace };
    for (const operations of FOLLOW_UPS) await this.#runProcess(next, operations);
  }

  /** Runs one process, which recovers the log and then performs the operations. */
  async #runProcess(
    { start, expected, depth, trace }: CrashCase,
    operations: readonly LogOperation[],
  ): Promise<LogProcess | null> {
    let number = 0;
    const describe = () => [...trace(), `recovery, then ${operations.slice(0, number).join(', ')}`];
    const observe: DiskObserver = (logProcess, operation) => {
      const isCoveredByShorterSequence = depth === 0 && number < operations.length;
      if (!isCoveredByShorterSequence && depth < DEPTH_MAX)
        this.#collectCrashes(logProcess, operation, depth + 1, describe);
      return null;
    };
    try {
      const logProcess = new LogProcess(start, expected, this.#setting, observe);
      const recovered = await logProcess.recover();
      const mismatch = depth === 0 ? null : compare(recovered, expected);
      if (mismatch !== null) return this.#fail(DURABILITY, [...describe(), mismatch]);
      for (const operation of operations) {
        number += 1;
        await logProcess.do(operation, number + depth * 5);
      }
      return logProcess;
    } catch (error) {
      return this.#fail(RECOVERABILITY, [...describe(), String(error)]);
    }
  }

  /**
   * Injects bit flips, then writes a seal and injects faults that affect whole sectors and files.
   */
  async #injectCorruption(disk: MemoryDisk): Promise<void> {
    const emptyExpectation = { acknowledged: EMPTY_LOG, attempted: EMPTY_LOG };
    const start: CrashCase['start'] = (options) => disk.restart(options);
    const logProcess = new LogProcess(
      start,
      emptyExpectation,
      { ...this.#setting, spare: 'between' },
      () => null,
    );
    try {
      await logProcess.recover();
    } catch (error) {
      this.#fail(RECOVERABILITY, ['killed at the end', String(error)]);
      return;
    }
    const currentFiles = () =>
      ([...enumerateCrashStates(logProcess.disk)] as [CrashState])[0].files;
    for (const corrupted of bitFlips(currentFiles()))
      await this.#checkCorrupted(logProcess.expected, corrupted);
    await logProcess.do('seal', 0);
    for (const corrupted of sectorFaults(currentFiles()))
      await this.#checkCorrupted(logProcess.expected, corrupted);
  }

  async #checkCorrupted(expected: ExpectedLog, { describe, files }: CorruptedLog): Promise<void> {
    this.rotten += 1;
    const start: CrashCase['start'] = (options) => createDiskWith(files, options);
    try {
      const logProcess = new LogProcess(start, expected, this.#setting, () => null);
      const mismatch = compare(await logProcess.recover(), expected);
      if (mismatch !== null) this.#fail(NO_SILENT_LOSS, [describe, mismatch]);
    } catch (error) {
      if (!(error instanceof StorageError)) this.#fail(RECOVERABILITY, [describe, String(error)]);
    }
  }

  /**
   * Runs the sequence once for each sync in its last operation, making that sync fail and lose
   * data. The process keeps running, and any write that the log accepts afterwards must survive a
   * power failure.
   */
  async #failSyncs({ start, expected, trace }: CrashCase): Promise<void> {
    const operations = this.#operations;
    let syncs = 0;
    for (let failingSync = 1; failingSync === 1 || syncs >= failingSync; failingSync += 1) {
      syncs = 0;
      let isLast = false;
      const logProcess = new LogProcess(start, expected, this.#setting, (_, operation) => {
        if (isLast && operation?.kind === 'sync') syncs += 1;
        return isLast && operation?.kind === 'sync' && syncs === failingSync ? 'lie' : null;
      });
      const describe = () => [
        ...trace(),
        `${operations}, and sync ${failingSync} of the last one fails and loses data`,
      ];
      try {
        await logProcess.recover();
        for (const [number, operation] of [...operations, 'small' as const].entries()) {
          isLast = number >= operations.length - 1;
          await logProcess.do(operation, number + 1).catch(expectStorageError);
        }
      } catch (error) {
        this.#fail(RECOVERABILITY, [...describe(), String(error)]);
        return;
      }
      this.#collectCrashes(logProcess, null, 1, describe);
    }
  }

  #fail(rule: string, trace: readonly string[]): null {
    this.failure ??= { rule, setting: this.#setting, operations: this.#operations, trace };
    return null;
  }

  /** Queues every state that a crash at this point could leave. */
  #collectCrashes(
    logProcess: LogProcess,
    operation: DiskOperation | null,
    depth: number,
    before: CrashCase['trace'],
  ): void {
    const { expected } = logProcess;
    const expectationId = this.#expectationId(expected);
    const at = operation === null ? 'at its end' : `before ${operation.kind} ${operation.name}`;
    const operations = before();
    const add = ({ key, describe, start }: Crash): void => {
      this.states += 1;
      if (!this.#isNew(`${expectationId} ${key}`)) return;
      const trace = () => [...operations, `${at}: ${describe()}`];
      this.#cases.push({ start, expected, depth, trace });
    };
    for (const crash of powerCuts(logProcess.disk)) add(crash);
    for (const crash of kills(logProcess.disk, depth === 1 ? operation : null)) add(crash);
  }

  #isNew(key: string): boolean {
    if (this.#seen.has(key)) return false;
    this.#seen.add(key);
    return true;
  }

  /** Returns a number that is the same for equal expectations. */
  #expectationId(expected: ExpectedLog): number {
    const known = this.#expectationIds.get(expected);
    if (known !== undefined) return known;
    const key = JSON.stringify(expected);
    const id = this.#expectations.get(key) ?? this.#expectations.size;
    this.#expectations.set(key, id);
    this.#expectationIds.set(expected, id);
    return id;
  }
}

/** A disk failure must surface as a StorageError. Any other error is a bug. */
function expectStorageError(error: unknown): void {
  if (!(error instanceof StorageError)) throw error;
}

/** Describes how the recovered log differs from the expected one, or returns null. */
function compare(recovered: LogModel, { acknowledged, attempted }: ExpectedLog): string | null {
  const text = JSON.stringify(recovered);
  if (text === JSON.stringify(acknowledged) || text === JSON.stringify(attempted)) return null;
  return `found ${text}, but ${JSON.stringify(acknowledged)} was acknowledged and ${JSON.stringify(attempted)} was in progress`;
}
