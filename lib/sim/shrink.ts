import { FAULT_NAMES } from './faults/kinds.ts';
import type { Plan, PlanChanges } from './plan.ts';
import type { RunResult } from './run.ts';
import type { Violation } from './violation.ts';

/** The smallest failing run that shrinking found. */
export type ShrinkResult = {
  /** The overrides that reproduce the run. */
  readonly changes: PlanChanges;
  /** The result of the run. */
  readonly played: RunResult;
  /** The number of candidate runs that were tried. */
  readonly runs: number;
};

/**
 * Shrinks a failing run by removing scheduled faults, kinds of fault, nodes, clients and time. The
 * result fails with the same violation, although the numbers in its message may differ.
 *
 * @param changes the overrides of the failing run. Faults that they disable stay disabled.
 * @param replay runs the seed with the given overrides.
 * @param seconds the CPU time budget. When it runs out, the smallest run so far is returned.
 */
export async function shrink(
  failed: RunResult,
  changes: PlanChanges,
  replay: (changes: PlanChanges) => Promise<RunResult>,
  seconds: number,
): Promise<ShrinkResult> {
  const endMs = cpuUsedMs() + seconds * 1000;
  const keep = Array.from({ length: failed.plan.scheduleLength }, (_, i) => i);
  let best = { changes: { keep, ...changes }, played: failed };
  let runs = 0;
  /** Keeps the extra overrides and returns true if the run still fails with them. */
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
  // Shorten the run first, which makes all later attempts cheaper.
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

/** Removes scheduled faults in ever smaller groups (Zeller's delta debugging). */
async function shrinkSchedule(indexes: readonly number[], tryChanges: TryChanges): Promise<void> {
  let kept = indexes;
  for (let size = kept.length; size >= 1; size = Math.floor(size / 2)) {
    for (let at = 0; at < kept.length;) {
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

/**
 * Returns true if two violations have the same kind and start with the same text, ignoring numbers.
 */
function isSameViolation(a: Violation, b: Violation): boolean {
  const [first, second] = [a, b].map(({ message }) =>
    message.replace(/[^a-z ]/gi, '').slice(0, 30),
  );
  return a.kind === b.kind && first === second;
}

/** Returns the CPU time that this process has used so far. */
export function cpuUsedMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
