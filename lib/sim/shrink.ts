import { FAULT_NAMES } from './faults/kinds.ts';
import type { FaultAction } from './faults/schedule.ts';
import { generatePlan, type Plan, type PlanChanges } from './plan.ts';
import type { RunResult } from './run-seed.ts';
import type { Violation } from './violation.ts';

export type ShrinkResult = {
  readonly changes: PlanChanges;
  readonly played: RunResult;
  readonly runs: number;
};

/**
 * Leaves out of a failing run whatever it can fail without: actions of the script, classes of faults,
 * servers, clients, time. What remains breaks the same rule, if not in the same words.
 *
 * @param changes what the run was played with: what it did without is not brought back.
 * @param replay plays the seed with changes.
 * @param seconds of CPU time to spend at most; the smallest run so far is given then.
 */
export async function shrink(
  failed: RunResult,
  changes: PlanChanges,
  replay: (changes: PlanChanges) => Promise<RunResult>,
  seconds: number,
): Promise<ShrinkResult> {
  const endMs = cpuUsedMs() + seconds * 1000;
  const keep = getFullSchedule(failed.seed, changes).map((_, i) => i);
  let best = { changes: { keep, ...changes }, played: failed };
  let runs = 0;
  /** @returns whether the run still fails with these changes, which are kept then. */
  const tryChanges = async (extra: PlanChanges): Promise<boolean> => {
    if (cpuUsedMs() > endMs) return false;
    const changes = { ...best.changes, ...extra };
    runs += 1;
    const played = await replay(changes);
    if (!played.violation || !isSameViolation(played.violation, failed.violation as Violation))
      return false;
    best = { changes, played };
    return true;
  };
  // what makes a run short comes first: all others are tried in it
  if (!(await tryChanges({ keep: [], without: FAULT_NAMES })))
    await shrinkSchedule(best.changes.keep, tryChanges);
  await shrinkParameters(failed.plan, tryChanges);
  for (const fault of FAULT_NAMES) {
    const { without = [] } = best.changes;
    if (!without.includes(fault)) await tryChanges({ without: [...without, fault] });
  }
  return { ...best, runs };
}

type TryChanges = (extra: PlanChanges) => Promise<boolean>;

/** First many actions at once, in the end one by one (Zeller: delta debugging). */
async function shrinkSchedule(indexes: readonly number[], tryChanges: TryChanges): Promise<void> {
  let kept = indexes;
  for (let size = kept.length; size >= 1; size = Math.floor(size / 2)) {
    for (let at = 0; at < kept.length; ) {
      const keep = kept.filter((_, i) => i < at || i >= at + size);
      if (await tryChanges({ keep })) kept = keep;
      else at += size;
    }
  }
}

async function shrinkParameters(original: Plan, tryChanges: TryChanges): Promise<void> {
  for (const size of [1, 2, 3, 4]) if (size < original.size && (await tryChanges({ size }))) break;
  await tryChanges({ connections: 1 });
  for (const calm of [100, 30, 10, 3]) if (await tryChanges({ calm })) break;
  for (const fraction of [0.1, 0.3, 0.6])
    if (await tryChanges({ troubleMs: Math.ceil(original.troubleMs * fraction) })) break;
}

/** The whole script, which places count in. */
function getFullSchedule(seed: number, { size }: PlanChanges): readonly FaultAction[] {
  return generatePlan(seed, size === undefined ? {} : { size }).actions;
}

/** The same kind of violation in the same words, whatever the numbers. */
function isSameViolation(a: Violation, b: Violation): boolean {
  const [first, second] = [a, b].map(({ message }) =>
    message.replace(/[^a-z ]/gi, '').slice(0, 30),
  );
  return a.kind === b.kind && first === second;
}

export function formatReplayFlags(seed: number, changes: PlanChanges): string {
  const { size, without = [], keep, troubleMs, connections, calm } = changes;
  const enabled = FAULT_NAMES.filter((fault) => !without.includes(fault));
  const options = [
    ['seed', seed],
    ['nodes', size],
    ['faults', without.length > 0 ? enabled.join() || 'none' : undefined],
    ['keep', keep && (keep.join() || 'none')],
    ['trouble', troubleMs],
    ['connections', connections],
    ['calm', calm],
  ] as const;
  return options
    .flatMap(([name, value]) => (value === undefined ? [] : [`--${name} ${value}`]))
    .join(' ');
}

/** Processor time that this process has used so far, in ms. */
export function cpuUsedMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
