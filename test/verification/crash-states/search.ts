import { type CrashFailure, Exploration } from './exploration.ts';
import { enumerateSequences, type LogOperation, type ProcessSetting } from './operations.ts';

/**
 * The first two settings use the smallest segment size, so that the log rotates within two
 * operations. The third uses larger segments.
 */
export const SETTINGS: readonly ProcessSetting[] = [
  { segmentBytes: 2048, inThreadBytes: 0, spare: 'between' },
  { segmentBytes: 2048, inThreadBytes: 0, spare: 'during' },
  { segmentBytes: 4096, inThreadBytes: 4096, spare: 'late' },
];

export type SearchOptions = {
  /**
   * The maximum sequence length. For sequences below this length, the search also writes to the log
   * after each recovery.
   */
  readonly operations: number;
  /** The limit on CPU time. */
  readonly seconds: number;
  /** Defaults to all settings. */
  readonly settings?: readonly ProcessSetting[];
};

export type SearchReport = {
  readonly sequences: number;
  /**
   * The number of crash states that were generated, and the number of distinct ones that were
   * recovered.
   */
  readonly states: number;
  readonly distinct: number;
  /** The number of logs with one injected fault that were also checked. */
  readonly rotten: number;
  /** The greatest length for which all sequences were tried, or -1 if time ran out before that. */
  readonly exhaustiveTo: number;
  readonly cpuSeconds: number;
  readonly distinctPerCpuMinute: number;
  readonly failure: CrashFailure | null;
};

/** Tries all sequences, shortest first, until one fails or time runs out. */
export async function explore(options: SearchOptions): Promise<SearchReport> {
  const { operations, seconds, settings = SETTINGS } = options;
  const startUsage = process.cpuUsage();
  const exploration = new Exploration(() => cpuSecondsSince(startUsage) > seconds);
  let exhaustiveTo = -1;
  for (let length = 0; length <= operations; length += 1) {
    if (!(await runAll(exploration, settings, length, length < operations))) break;
    exhaustiveTo = length;
  }
  return createReport(exploration, startUsage, exhaustiveTo);
}

/**
 * Runs one sequence in one setting, to reproduce a failure.
 *
 * @param writesAfterRecovery whether to also write to the log after each recovery.
 */
export async function replay(
  setting: ProcessSetting,
  operations: readonly LogOperation[],
  writesAfterRecovery = true,
): Promise<SearchReport> {
  const startUsage = process.cpuUsage();
  const exploration = new Exploration();
  await exploration.run(setting, operations, writesAfterRecovery);
  return createReport(exploration, startUsage, -1);
}

/** The detector for mutation testing. Returns the first violation, or null. */
export async function findCrashViolation(
  options: SearchOptions,
): Promise<{ rule: string; kind: 'invariant'; story: string } | null> {
  const { failure } = await explore(options);
  if (failure === null) return null;
  return { rule: failure.rule, kind: 'invariant', story: failure.trace.join('\n') };
}

async function runAll(
  exploration: Exploration,
  settings: readonly ProcessSetting[],
  length: number,
  writesAfterRecovery: boolean,
): Promise<boolean> {
  for (const setting of settings) {
    for (const operations of enumerateSequences(length)) {
      if (!(await exploration.run(setting, operations, writesAfterRecovery))) return false;
    }
  }
  return true;
}

function createReport(
  { sequences, states, distinct, rotten, failure }: Exploration,
  startUsage: NodeJS.CpuUsage,
  exhaustiveTo: number,
): SearchReport {
  const cpuSeconds = cpuSecondsSince(startUsage);
  const distinctPerCpuMinute = Math.round((distinct / cpuSeconds) * 60);
  return {
    sequences,
    states,
    distinct,
    rotten,
    exhaustiveTo,
    cpuSeconds,
    distinctPerCpuMinute,
    failure,
  };
}

function cpuSecondsSince(startUsage: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(startUsage);
  return (user + system) / 1e6;
}
