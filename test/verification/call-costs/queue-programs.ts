/** Programs of calls for queues: the common mixes under steady load, and random ones. */
import { derivePrng } from '../../../lib/sim/prng.ts';
import { FIRST_VALUE, type QueueCall } from '../../sim/checkers/queue-call-order.ts';
import { QueueCallGenerator } from '../../sim/workloads/order/queue-calls.ts';
import { type Loss, TICKS_PER_ROUND_TRIP } from './program.ts';

export type QueueProgram = {
  readonly name: string;
  readonly calls: readonly { readonly tick: number; readonly call: QueueCall }[];
  readonly loss: Loss | null;
  /** Null for a random program, whose calls may wait for each other. */
  readonly limits: { readonly slowestCall: number; readonly entries: number } | null;
};

const STEADY_CALLS = 960;
const CALLS_PER_TICK = 8;
/** A publish waits for one of the two batches in flight, and a read for that publish. */
const ROUND_TRIPS = { write: 2, read: 3 };

const publish = (i: number, key?: string) =>
  ({ op: 'publish', queue: 0, value: FIRST_VALUE + i, ...(key && { key }) }) as const;

const STEADY_MIXES: Readonly<Record<string, (i: number) => QueueCall>> = {
  'publishes only': (i) => publish(i),
  'publishes, and a txn after every 19': (i) =>
    i % 20 < 19 ? publish(i) : { op: 'txn', steps: [{ op: 'increment', key: 'a' }, publish(i)] },
  'publishes, and a removal by key after every 3': (i) =>
    i % 4 < 3 ? publish(i, `${i}`) : { op: 'remove', queue: 0, key: `${i - 2}` },
  'transactions only': (i) => ({
    op: 'txn',
    steps: [{ op: 'increment', key: `${i}` }, publish(i)],
  }),
  'publishes, and a get by key after every 3': (i) =>
    i % 4 < 3 ? publish(i, `${i}`) : { op: 'get', queue: 0, key: `${i - 2}` },
};

export const STEADY_PROGRAMS: readonly QueueProgram[] = Object.entries(STEADY_MIXES).map(
  ([name, create]) => {
    const calls = Array.from({ length: STEADY_CALLS }, (_, i) => ({
      tick: Math.floor(i / CALLS_PER_TICK),
      call: create(i),
    }));
    // Consecutive publishes of one tick share an entry, and a read has none.
    const hasEntry = ({ tick, call: { op } }: (typeof calls)[number], i: number): boolean =>
      op === 'publish' ? calls[i - 1]?.tick !== tick || calls[i - 1]?.call.op !== op : op !== 'get';
    const slowestCall = ROUND_TRIPS[calls.some(({ call }) => call.op === 'get') ? 'read' : 'write'];
    return {
      name,
      calls,
      loss: null,
      limits: { slowestCall, entries: calls.filter(hasEntry).length },
    };
  },
);

export function generateQueueProgram(seed: number): QueueProgram {
  const prng = derivePrng(seed, 'queue-calls');
  const generator = new QueueCallGenerator(prng);
  const untimed = Array.from({ length: prng.pick([10, 40]) }, () => generator.next()).flat();
  const ticks = prng.pick([0, 2, 10]) * TICKS_PER_ROUND_TRIP;
  const calls = untimed.map((call, i) => ({
    tick: Math.floor((i * ticks) / untimed.length),
    call,
  }));
  const loss = {
    fromTick: prng.integer(1, ticks + TICKS_PER_ROUND_TRIP),
    ticks: prng.pick([1, 3, 10]) * TICKS_PER_ROUND_TRIP,
  };
  const name = `${calls.length} random calls for queues`;
  return { name, calls, loss: prng.happens(0.5) ? loss : null, limits: null };
}
