import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import type { Finding } from './finding.ts';
import { optionsWith } from './inject.ts';
import type { Mutant } from './registry.ts';
import type { Caught } from './run-detector.ts';

/** What has come of one mutant. */
export type Chased = {
  readonly mutant: Mutant;
  /** Who hunted it, in this order; the last one caught it if any did. None if nobody can. */
  readonly hunters: readonly string[];
  /** Null if it survives. */
  readonly finding: Finding | null;
  /** False if none of them came by what is planted: then it says nothing of them. */
  readonly isReached: boolean;
  /** Processor time of all who hunted it, in ms. */
  readonly cpuMs: number;
};

export type ChaseOptions = {
  /** Names of hunters to take; all if empty. */
  readonly hunters: readonly string[];
  /** For each hunter. */
  readonly seconds: number;
  readonly firstSeed: number;
  readonly signal: AbortSignal;
};

/** A hunter that takes so much more processor time than it may hangs in one turn: its last seed alone may take ten. */
const GRACE_SECONDS = 40;
const MEMORY_MB = 1024;

function huntersOf({ hunters }: Mutant, { hunters: chosen }: ChaseOptions): readonly string[] {
  return hunters.filter((name) => chosen.length === 0 || chosen.includes(name));
}

/** Has a mutant hunted by one hunter after the other until it is caught. */
export async function chase(mutant: Mutant, options: ChaseOptions): Promise<Chased> {
  const hunters: string[] = [];
  let finding: Finding | null = null;
  let cpuMs = 0;
  let isReached = false;
  for (const hunter of huntersOf(mutant, options)) {
    hunters.push(hunter);
    const caught = await hunt(hunter, mutant, options);
    cpuMs += caught.cpuMs;
    isReached ||= caught.isReached;
    finding = caught.finding;
    if (finding !== null) break;
  }
  return { mutant, hunters, finding, isReached, cpuMs };
}

/**
 * Every hunter first hunts for as long with no mutant in sight.
 *
 * @throws {Error} if a hunter finds a bug where none is planted: then it proves nothing.
 */
export async function beSureOfHunters(
  mutants: readonly Mutant[],
  options: ChaseOptions,
): Promise<void> {
  const all = mutants.flatMap((mutant) => huntersOf(mutant, options));
  for (const hunter of new Set(all)) {
    const { finding } = await hunt(hunter, null, options);
    if (finding) throw new Error(`${hunter} finds a bug where none is planted: ${finding.rule}`);
  }
}

const PROGRAM = fileURLToPath(new URL('./run-detector.js', import.meta.url));

async function hunt(
  hunter: string,
  mutant: Mutant | null,
  { seconds, firstSeed, signal }: ChaseOptions,
): Promise<Caught> {
  const limitSeconds = Math.ceil(seconds) + GRACE_SECONDS;
  const limits = ['--seconds', `${seconds}`, '--first-seed', `${firstSeed}`];
  const planted = mutant ? await optionsWith(mutant.name, mutant) : [];
  const argv = [`--max-old-space-size=${MEMORY_MB}`, ...planted, PROGRAM, hunter, ...limits];
  // the system ends who takes too much processor time, however busy the machine is
  const command = ['-c', `ulimit -t ${limitSeconds}; exec "$@"`, 'sh', process.execPath, ...argv];
  const child = spawn('sh', command, { signal });
  const said = [text(child.stdout), text(child.stderr)] as const;
  const [stdout, stderr, [, endedBy]] = await Promise.all([...said, once(child, 'close')]);
  const last = lastLine(stdout);
  if (last.startsWith('{"finding"')) return JSON.parse(last) as Caught;
  const finding: Finding =
    endedBy === 'SIGXCPU' || endedBy === 'SIGKILL'
      ? { kind: 'liveness', rule: 'a turn never ends' }
      : { kind: 'crash', rule: lastLine(stderr) };
  return { finding, isReached: true, cpuMs: limitSeconds * 1000 };
}

function lastLine(output: string): string {
  return output.trimEnd().split('\n').at(-1) ?? '';
}
