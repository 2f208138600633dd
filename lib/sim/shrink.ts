import { FAULT_NAMES } from './faults/kinds.ts';
import type { Action } from './faults/schedule.ts';
import { drawPlan, type Plan, type PlanChanges } from './plan.ts';
import type { Played } from './run-seed.ts';
import type { Violation } from './violation.ts';

export type Shrunk = {
  readonly changes: PlanChanges;
  readonly played: Played;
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
  failed: Played,
  changes: PlanChanges,
  replay: (changes: PlanChanges) => Promise<Played>,
  seconds: number,
): Promise<Shrunk> {
  const endMs = cpuUsedMs() + seconds * 1000;
  const keep = scriptOf(failed.seed, changes).map((_, i) => i);
  let best = { changes: { keep, ...changes }, played: failed };
  let runs = 0;
  /** @returns whether the run still fails with these changes, which are kept then. */
  const leave = async (more: PlanChanges): Promise<boolean> => {
    if (cpuUsedMs() > endMs) return false;
    const changes = { ...best.changes, ...more };
    runs += 1;
    const played = await replay(changes);
    if (!played.violation || !isAlike(played.violation, failed.violation as Violation))
      return false;
    best = { changes, played };
    return true;
  };
  // what makes a run short comes first: all others are tried in it
  if (!(await leave({ keep: [], without: FAULT_NAMES }))) await forget(best.changes.keep, leave);
  await reduce(failed.plan, leave);
  for (const fault of FAULT_NAMES) {
    const { without = [] } = best.changes;
    if (!without.includes(fault)) await leave({ without: [...without, fault] });
  }
  return { ...best, runs };
}

type Leave = (more: PlanChanges) => Promise<boolean>;

/** First many actions at once, in the end one by one (Zeller: delta debugging). */
async function forget(all: readonly number[], leave: Leave): Promise<void> {
  let kept = all;
  for (let size = kept.length; size >= 1; size = Math.floor(size / 2)) {
    for (let at = 0; at < kept.length; ) {
      const keep = kept.filter((_, i) => i < at || i >= at + size);
      if (await leave({ keep })) kept = keep;
      else at += size;
    }
  }
}

async function reduce(whole: Plan, leave: Leave): Promise<void> {
  for (const size of [1, 2, 3, 4]) if (size < whole.size && (await leave({ size }))) break;
  await leave({ connections: 1 });
  for (const calm of [100, 30, 10, 3]) if (await leave({ calm })) break;
  for (const part of [0.1, 0.3, 0.6])
    if (await leave({ troubleMs: Math.ceil(whole.troubleMs * part) })) break;
}

/** The whole script, which places count in. */
function scriptOf(seed: number, { size }: PlanChanges): readonly Action[] {
  return drawPlan(seed, size === undefined ? {} : { size }).actions;
}

/** The same kind of violation in the same words, whatever the numbers. */
function isAlike(a: Violation, b: Violation): boolean {
  const [one, other] = [a, b].map(({ message }) => message.replace(/[^a-z ]/gi, '').slice(0, 30));
  return a.kind === b.kind && one === other;
}

export function replayOptions(seed: number, changes: PlanChanges): string {
  const { size, without = [], keep, troubleMs, connections, calm } = changes;
  const left = FAULT_NAMES.filter((fault) => !without.includes(fault));
  const options = [
    ['seed', seed],
    ['nodes', size],
    ['faults', without.length > 0 ? left.join() || 'none' : undefined],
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
