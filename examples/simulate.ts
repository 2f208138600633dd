/**
 * Tests a custom state machine in the simulator. It defines the requests that clients send to the
 * counter, and a model that the replies are checked against.
 *
 *     node dist/examples/simulate.js
 */
import { fileURLToPath } from 'node:url';
import { checkLinearizable, type Model, type SystemUnderTest, simulate } from 'raftmq/sim';
import { Counter } from './counter.ts';

type CounterRequest = { readonly op: 'add'; readonly by: number } | { readonly op: 'sum' };

const MODEL: Model<number, CounterRequest, { readonly [field: string]: unknown }> = {
  init: 0,
  step: (before, request, reply) => {
    const sum = request.op === 'add' ? before + request.by : before;
    return reply === null || reply['sum'] === sum ? sum : null;
  },
  kind: ({ op }) => (op === 'sum' ? 'read' : 'write'),
  partition: () => 'counter',
  isCertain: () => true,
  isTooLate: (sum, reply) => Number(reply['sum']) < sum,
  name: (sum) => sum,
};

/** @param open Creates the state machine of each node. Tests pass a faulty one here. */
export function createCounterSystem(open = () => new Counter()): SystemUnderTest<CounterRequest> {
  return {
    openMachine: open,
    asking: () => ({
      draw: (prng) => (prng.happens(0.5) ? { op: 'sum' } : { op: 'add', by: prng.integer(1, 9) }),
      learn: () => {},
      isLocal: () => false,
    }),
    checkHistory: ({ operations, committed }) => {
      const { result } = checkLinearizable(operations, MODEL, { committed });
      return result === 'violated' ? 'the counter history is not linearizable' : null;
    },
    digest: (counter) => (counter instanceof Counter ? `${counter.sum}` : ''),
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { failed, summary } = await simulate(createCounterSystem(), { seeds: 5 });
  console.log(
    failed?.original.violation?.message ?? `${summary['operations']} requests, no violations`,
  );
}
