/** The compiler runs most of these checks. */
import test from 'ava';
import { defineMachine, type Replica } from '../../../streams/index.ts';

type V1 = { taken: string[] };
type V2 = { holders: Map<string, string> };

const seats = defineMachine({
  name: 'seats',
  version: 2,
  initial: (): V2 => ({ holders: new Map() }),
  upgrade: (old: V1): V2 => ({ holders: new Map(old.taken.map((seat) => [seat, ''])) }),
  commands: {
    take: ({ holders }, { seat, name }: { seat: string; name: string }) =>
      holders.set(seat, name).size,
    free: ({ holders }, seat) => holders.delete(seat),
    echo: (_, input) => input,
    fail(): never {
      throw new Error('never');
    },
  },
  queries: { age: (_, since: number, { now, version }) => now - since + version },
  check: { take: ({ seat }) => seat.length > 0, free: (seat: unknown) => typeof seat === 'string' },
});

async function useReplica(node: Replica<typeof seats>): Promise<number> {
  node.select(({ holders }) => holders.size);
  await node.commands.free('a');
  return (await node.commands.take({ seat: 'a', name: 'b' })) + (await node.queries.age(1));
}

function useAnyReplica<S, C, Q>(node: Replica<S, C, Q>, view: (state: S) => number) {
  return node.select(view);
}

test('the types accept natural definitions', (t) => {
  const upgrade = defineMachine({
    name: 'n',
    initial: () => new Map<string, number>(),
    upgrade: (map) => map.forEach((value, key) => void map.set(key, value + 1)),
    commands: {},
  });
  t.is(upgrade.name, 'n');
  void [useReplica, useAnyReplica];
});
