import { describeCall } from './describe.ts';
import type { Call, Program } from './program.ts';

type Reduction = (program: Program) => Program;

const HALVINGS_MAX = 8;

/** Removes the loss, kinds of calls, options, and then halves of the calls, while `fails` holds. */
export async function shrink(
  original: Program,
  fails: (program: Program) => Promise<boolean>,
): Promise<Program> {
  let program = original;
  const attempt = async (reduce: Reduction): Promise<boolean> => {
    const smaller = reduce(program);
    if (smaller.calls.length === 0 || !(await fails(smaller))) return false;
    program = smaller;
    return true;
  };
  if (program.loss) await attempt((it) => ({ ...it, loss: null }));
  if (!program.hasSession) await attempt((it) => ({ ...it, hasSession: true }));
  for (const kind of new Set(program.calls.map(describeCall)))
    await attempt(keepCalls((call) => describeCall(call) !== kind));
  for (const name of new Set(program.calls.flatMap(({ options }) => Object.keys(options))))
    await attempt((it) => ({ ...it, calls: it.calls.map((call) => omitOption(call, name)) }));
  for (let halvings = 0; halvings < HALVINGS_MAX && program.calls.length > 1; halvings += 1) {
    const half = program.calls.length / 2;
    const isHalved =
      (await attempt(keepCalls((_, i) => i < half))) ||
      (await attempt(keepCalls((_, i) => i >= half)));
    if (!isHalved) break;
  }
  return program;
}

function keepCalls(predicate: (call: Call, index: number) => boolean): Reduction {
  return (program) => ({ ...program, calls: program.calls.filter(predicate) });
}

function omitOption(call: Call, name: string): Call {
  const { [name]: _, ...options } = call.options;
  return { ...call, options };
}
