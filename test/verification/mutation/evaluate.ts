import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import type { Finding } from './finding.ts';
import { createInjectionFlags } from './inject.ts';
import type { Mutant } from './registry.ts';
import type { DetectorResult } from './run-detector.ts';

/** The result of evaluating one mutant. */
export type MutantResult = {
  readonly mutant: Mutant;
  /** The detectors that ran, in order. If the mutant was killed, the last one killed it. */
  readonly detectors: readonly string[];
  /** Null if the mutant survived. */
  readonly finding: Finding | null;
  /** False if no detector executed the mutated code. */
  readonly isReached: boolean;
  /** The total CPU time of all detectors that ran. */
  readonly cpuMs: number;
};

export type EvaluationOptions = {
  /** The names of the detectors to use. Empty means all. */
  readonly detectors: readonly string[];
  /** The CPU time budget for each detector. */
  readonly seconds: number;
  readonly firstSeed: number;
  readonly signal: AbortSignal;
};

/**
 * A detector that exceeds its budget by this much is considered hung. Its last seed alone can take
 * ten seconds.
 */
const GRACE_SECONDS = 40;
const SHORT_TRY_SECONDS = 6;
const MEMORY_MB = 1024;

function selectDetectors(
  { detectors }: Mutant,
  { detectors: chosen }: EvaluationOptions,
): readonly string[] {
  return detectors.filter((name) => chosen.length === 0 || chosen.includes(name));
}

/**
 * Runs one detector after another against a mutant, until one kills it. Every detector first gets a
 * short try, so that a mutant that the last one kills quickly does not wait for the others.
 */
export async function evaluateMutant(
  mutant: Mutant,
  options: EvaluationOptions,
): Promise<MutantResult> {
  const detectors: string[] = [];
  let finding: Finding | null = null;
  let cpuMs = 0;
  let isReached = false;
  const names = selectDetectors(mutant, options);
  const hasShortTry = names.length > 1 && options.seconds > 2 * SHORT_TRY_SECONDS;
  const budgets = hasShortTry ? [SHORT_TRY_SECONDS, options.seconds] : [options.seconds];
  const tries = budgets.flatMap((seconds) => names.map((detector) => ({ detector, seconds })));
  for (const { detector, seconds } of tries) {
    detectors.push(detector);
    const result = await runDetector(detector, mutant, { ...options, seconds });
    cpuMs += result.cpuMs;
    isReached ||= result.isReached;
    finding = result.finding;
    if (finding !== null) break;
  }
  return { mutant, detectors, finding, isReached, cpuMs };
}

/**
 * Repeats the run behind each kill against the unmodified code. A finding without a seed takes the
 * whole budget of its detector.
 *
 * @throws {Error} if such a run reports a bug, because the kill would then be meaningless.
 */
export async function checkBaseline(
  results: readonly MutantResult[],
  options: EvaluationOptions,
): Promise<void> {
  const checked = new Set<string>();
  for (const { detectors, finding } of results) {
    if (finding === null) continue;
    const [detector = '', { seed }] = [detectors.at(-1), finding];
    if (checked.has(`${detector} ${seed}`)) continue;
    checked.add(`${detector} ${seed}`);
    const limits = seed === undefined ? options : { ...options, firstSeed: seed, seeds: 1 };
    const { finding: bug } = await runDetector(detector, null, limits);
    if (bug) throw new Error(`detector ${detector} reports a bug without any mutant: ${bug.rule}`);
  }
}

const PROGRAM = fileURLToPath(new URL('./run-detector.js', import.meta.url));

async function runDetector(
  detector: string,
  mutant: Mutant | null,
  { seconds, firstSeed, seeds = Infinity, signal }: EvaluationOptions & { readonly seeds?: number },
): Promise<DetectorResult> {
  const limitSeconds = Math.ceil(seconds) + GRACE_SECONDS;
  const limits = ['--seconds', `${seconds}`, '--first-seed', `${firstSeed}`, '--seeds', `${seeds}`];
  const injection = mutant ? await createInjectionFlags(mutant.name, mutant) : [];
  const argv = [`--max-old-space-size=${MEMORY_MB}`, ...injection, PROGRAM, detector, ...limits];
  // `ulimit` limits CPU time rather than wall time, so the result does not depend on system load.
  const command = ['-c', `ulimit -t ${limitSeconds}; exec "$@"`, 'sh', process.execPath, ...argv];
  const child = spawn('sh', command, { signal });
  const outputs = [text(child.stdout), text(child.stderr)] as const;
  const [stdout, stderr, [, exitSignal]] = await Promise.all([...outputs, once(child, 'close')]);
  const last = lastLine(stdout);
  if (last.startsWith('{"finding"')) return JSON.parse(last) as DetectorResult;
  // A mutant that cannot be loaded must not count as killed.
  if (!stdout.startsWith('started'))
    throw new Error(`the detector ${detector} did not start with ${mutant?.name}:\n${stderr}`);
  const finding: Finding =
    exitSignal === 'SIGXCPU' || exitSignal === 'SIGKILL'
      ? { kind: 'liveness', rule: 'the detector exceeded its CPU time limit' }
      : {
          kind: 'crash',
          rule: /^\w*(?:Error|Violation)\b.*/m.exec(stderr)?.[0] ?? lastLine(stderr),
        };
  return { finding, isReached: true, cpuMs: limitSeconds * 1000 };
}

function lastLine(output: string): string {
  return output.trimEnd().split('\n').at(-1) ?? '';
}
