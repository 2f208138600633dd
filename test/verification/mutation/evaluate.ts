import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import type { Finding } from './finding.ts';
import { createInjectionFlags } from './inject.ts';
import type { Mutant } from './registry.ts';
import type { DetectorResult } from './run-detector.ts';

/** What has come of one mutant. */
export type MutantResult = {
  readonly mutant: Mutant;
  /** Who hunted it, in this order; the last one caught it if any did. None if nobody can. */
  readonly detectors: readonly string[];
  /** Null if it survives. */
  readonly finding: Finding | null;
  /** False if none of them came by what is planted: then it says nothing of them. */
  readonly isReached: boolean;
  /** Processor time of all who hunted it, in ms. */
  readonly cpuMs: number;
};

export type EvaluationOptions = {
  /** Names of hunters to take; all if empty. */
  readonly detectors: readonly string[];
  /** For each hunter. */
  readonly seconds: number;
  readonly firstSeed: number;
  readonly signal: AbortSignal;
};

/** A hunter that takes so much more processor time than it may hangs in one turn: its last seed alone may take ten. */
const GRACE_SECONDS = 40;
const MEMORY_MB = 1024;

function selectDetectors(
  { detectors }: Mutant,
  { detectors: chosen }: EvaluationOptions,
): readonly string[] {
  return detectors.filter((name) => chosen.length === 0 || chosen.includes(name));
}

/** Has a mutant hunted by one hunter after the other until it is caught. */
export async function evaluateMutant(
  mutant: Mutant,
  options: EvaluationOptions,
): Promise<MutantResult> {
  const detectors: string[] = [];
  let finding: Finding | null = null;
  let cpuMs = 0;
  let isReached = false;
  for (const detector of selectDetectors(mutant, options)) {
    detectors.push(detector);
    const result = await runDetector(detector, mutant, options);
    cpuMs += result.cpuMs;
    isReached ||= result.isReached;
    finding = result.finding;
    if (finding !== null) break;
  }
  return { mutant, detectors, finding, isReached, cpuMs };
}

/**
 * Every hunter first hunts for as long with no mutant in sight.
 *
 * @throws {Error} if a hunter finds a bug where none is planted: then it proves nothing.
 */
export async function checkBaseline(
  mutants: readonly Mutant[],
  options: EvaluationOptions,
): Promise<void> {
  const names = mutants.flatMap((mutant) => selectDetectors(mutant, options));
  for (const detector of new Set(names)) {
    const { finding } = await runDetector(detector, null, options);
    if (finding)
      throw new Error(`detector ${detector} reports a bug without any mutant: ${finding.rule}`);
  }
}

const PROGRAM = fileURLToPath(new URL('./run-detector.js', import.meta.url));

async function runDetector(
  detector: string,
  mutant: Mutant | null,
  { seconds, firstSeed, signal }: EvaluationOptions,
): Promise<DetectorResult> {
  const limitSeconds = Math.ceil(seconds) + GRACE_SECONDS;
  const limits = ['--seconds', `${seconds}`, '--first-seed', `${firstSeed}`];
  const injection = mutant ? await createInjectionFlags(mutant.name, mutant) : [];
  const argv = [`--max-old-space-size=${MEMORY_MB}`, ...injection, PROGRAM, detector, ...limits];
  // the system ends who takes too much processor time, however busy the machine is
  const command = ['-c', `ulimit -t ${limitSeconds}; exec "$@"`, 'sh', process.execPath, ...argv];
  const child = spawn('sh', command, { signal });
  const outputs = [text(child.stdout), text(child.stderr)] as const;
  const [stdout, stderr, [, exitSignal]] = await Promise.all([...outputs, once(child, 'close')]);
  const last = lastLine(stdout);
  if (last.startsWith('{"finding"')) return JSON.parse(last) as DetectorResult;
  const finding: Finding =
    exitSignal === 'SIGXCPU' || exitSignal === 'SIGKILL'
      ? { kind: 'liveness', rule: 'the detector exceeded its CPU time limit' }
      : { kind: 'crash', rule: lastLine(stderr) };
  return { finding, isReached: true, cpuMs: limitSeconds * 1000 };
}

function lastLine(output: string): string {
  return output.trimEnd().split('\n').at(-1) ?? '';
}
