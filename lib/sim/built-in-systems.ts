import { checkDefinition, defineMachine } from '../machine/definition.ts';
import { kvSystem, queueSystem } from './kv-system.ts';
import { createMachineSystem, type GeneratedCall } from './machine-system.ts';
import type { Prng } from './prng.ts';
import type { SystemUnderTest } from './system-under-test.ts';

/** One seed in this many runs an embedded machine. */
const MACHINE_SEED_EVERY = 8;
/** In each cycle of this many seeds, those with these remainders use work queues. */
const QUEUE_SEED_CYCLE = 32;
const QUEUE_SEED_REMAINDERS = [24, 25, 26, 27];

/** Returns the system that `raftmq simulate` tests with a seed. */
export function selectSystem(seed: number): SystemUnderTest<unknown> {
  if ((seed + 1) % MACHINE_SEED_EVERY === 0) return machineSystem;
  return QUEUE_SEED_REMAINDERS.includes(seed % QUEUE_SEED_CYCLE) ? queueSystem : kvSystem;
}

const SEATS = 6;

type Seats = { readonly free: number[]; readonly held: Map<string, number> };

function release({ free, held }: Seats, guest: string): boolean {
  const seat = held.get(guest);
  if (seat !== undefined) free.push(seat);
  return held.delete(guest);
}

/** A machine that uses timers, random numbers and log time. Guests hold its seats. */
const seats = defineMachine({
  name: 'seats',
  initial: (): Seats => ({ free: Array.from({ length: SEATS }, (_, i) => i), held: new Map() }),
  commands: {
    hold({ free, held }, { guest, ms }: { guest: string; ms: number }, { random, after, now }) {
      const seat = held.get(guest) ?? free.splice(Math.floor(random() * free.length), 1)[0];
      if (seat === undefined) return null;
      held.set(guest, seat);
      after(guest, ms);
      return { seat, until: now + ms };
    },
    release(state, guest: string, { cancel }) {
      cancel(guest);
      return release(state, guest);
    },
  },
  queries: { list: ({ held }) => held },
  onTimer: (state, guest) => void release(state, guest),
});

function generate(prng: Prng): GeneratedCall {
  const guest = `g${prng.integer(1, 2 * SEATS)}`;
  const roll = prng.between(0, 1);
  if (roll < 0.4) return { name: 'list' };
  if (roll < 0.55) return { name: 'release', input: guest };
  return { name: 'hold', input: { guest, ms: prng.pick([10, 100, 1000]) } };
}

function hasEachSeatOnce(state: unknown): boolean {
  const { free, held } = state as Seats;
  return free.length + held.size === SEATS && new Set([...free, ...held.values()]).size === SEATS;
}

const machineSystem = createMachineSystem(checkDefinition(seats), {
  generate,
  invariant: hasEachSeatOnce,
});
