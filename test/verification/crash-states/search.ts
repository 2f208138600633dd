import { type CrashFailure, Exploration } from './exploration.ts';
import { enumerateSequences, type LogOperation, type ProcessSetting } from './operations.ts';

/** Two smallest segments, which go over into the next within two operations, and some more room. */
export const SETTINGS: readonly ProcessSetting[] = [
  { segmentBytes: 2048, inThreadBytes: 0, spare: 'between' },
  { segmentBytes: 2048, inThreadBytes: 0, spare: 'during' },
  { segmentBytes: 4096, inThreadBytes: 4096, spare: 'late' },
];

export type SearchOptions = {
  /** Longest sequence; something is stored after the recoveries of all but the longest. */
  readonly operations: number;
  /** Stops after so many of CPU time. */
  readonly seconds: number;
  /** Default: all. */
  readonly settings?: readonly ProcessSetting[];
};

export type SearchReport = {
  readonly sequences: number;
  /** Crash states met, and those that were recovered because their like was not met before. */
  readonly states: number;
  readonly distinct: number;
  /** Logs that had rotted at one place, in addition. */
  readonly rotten: number;
  /** The longest sequences all of which were tried; -1 if time was over before. */
  readonly exhaustiveTo: number;
  readonly cpuSeconds: number;
  readonly distinctPerCpuMinute: number;
  readonly failure: CrashFailure | null;
};

/** Tries all sequences, short ones first, until one fails or time is over. */
export async function explore(options: SearchOptions): Promise<SearchReport> {
  const { operations, seconds, settings = SETTINGS } = options;
  const before = process.cpuUsage();
  const exploration = new Exploration(() => cpuSecondsSince(before) > seconds);
  let exhaustiveTo = -1;
  for (let length = 0; length <= operations; length += 1) {
    if (!(await runAll(exploration, settings, length, length < operations))) break;
    exhaustiveTo = length;
  }
  return createReport(exploration, before, exhaustiveTo);
}

/**
 * Tries one sequence in one setting: replays what failed.
 *
 * @param goesOn whether to store something after each recovery, too.
 */
export async function replay(
  setting: ProcessSetting,
  operations: readonly LogOperation[],
  writesAfterRecovery = true,
): Promise<SearchReport> {
  const before = process.cpuUsage();
  const exploration = new Exploration();
  await exploration.run(setting, operations, writesAfterRecovery);
  return createReport(exploration, before, -1);
}

/** For a search for planted bugs: what went wrong first, or null. */
export async function findCrashViolation(
  options: SearchOptions,
): Promise<{ rule: string; kind: 'invariant'; story: string } | null> {
  const { failure } = await explore(options);
  if (failure === null) return null;
  return { rule: failure.rule, kind: 'invariant', story: failure.story.join('\n') };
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
  before: NodeJS.CpuUsage,
  exhaustiveTo: number,
): SearchReport {
  const cpuSeconds = cpuSecondsSince(before);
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

function cpuSecondsSince(before: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1e6;
}
