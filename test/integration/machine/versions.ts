/** Two versions of a machine, of which the second has queries that need its upgrade. */
import type { ExecutionContext } from 'ava';
import { defineMachine, replicate } from '../../../streams/index.ts';
import { PATIENT, planCluster } from './embedding.ts';

type State = { total: number; history: number[] };

export const V1 = defineMachine({
  name: 'counter',
  initial: () => ({ total: 0 }),
  commands: { add: (state, amount: number) => (state.total += amount) },
});

export function createV2(
  upgrade = (state: State): State => ({ ...state, history: [state.total] }),
) {
  return defineMachine({
    name: 'counter',
    version: 2,
    initial: (): State => ({ total: 0, history: [] }),
    upgrade,
    since: { declared: 2 },
    commands: { add: (state, amount: number) => (state.total += amount) },
    queries: {
      declared: (state) => state.history.join(),
      undeclared: (state) => state.history.join(),
    },
  });
}

export const V2 = createV2();

/** Runs version 1 on `size` nodes, and adds 5. `start` then starts a node with other code. */
export async function runVersion1(t: ExecutionContext, size: number) {
  const plan = await planCluster(t, size);
  const start = async (machine: unknown, id: number) => {
    const node = await replicate(machine as typeof V2, plan.options(id));
    t.teardown(() => node.stop());
    return node;
  };
  const ids = Array.from({ length: size }, (_, i) => i + 1);
  const nodes = await Promise.all(ids.map((id) => start(V1, id)));
  await Promise.all(nodes.map((node) => node.ready));
  await nodes[0]?.commands.add(5, PATIENT);
  const stopAll = () => Promise.all(nodes.map((node) => node.stop()));
  return { ...plan, nodes, start, stopAll };
}
