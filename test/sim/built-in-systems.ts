import type { Audit } from '../../lib/machine/audit.ts';
import { type AnyMachine, checkDefinition, defineMachine } from '../../lib/machine/definition.ts';
import { decodeResult, encodeInput } from '../../lib/machine/messages.ts';
import type { History } from '../../lib/sim/history/operation.ts';
import { createMachineSystem, type GeneratedCall } from '../../lib/sim/machine-system.ts';
import type { Plan } from '../../lib/sim/plan.ts';
import { derivePrng, type Prng } from '../../lib/sim/prng.ts';
import type { Workload } from '../../lib/sim/system-under-test.ts';
import { type Expiring, type ExpiringSystem, HOUR_MS } from './checkers/long-expiry.ts';
import { checkSeats, type SeatRequest } from './checkers/seats.ts';
import { kvSystem, queueSystem } from './kv-system.ts';
import { getSeedRole } from './seed-cycle.ts';
import type { BuiltInSystem } from './simulation.ts';
import { EXPIRING_SESSION } from './workloads/expiring-items.ts';

/** Returns the system that `npm run simulate` tests with a seed. */
export function selectSystem(seed: number): BuiltInSystem {
  const systems = { database: kvSystem, queues: queueSystem, machine: machineSystem };
  return systems[getSeedRole(seed).system];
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

function toRequest(op: 'call' | 'query', name: string, input?: unknown): object {
  return { op, machine: seats.name, name, ...encodeInput(input) };
}

const EXPIRING_TIMER: Expiring = {
  description: 'a timer',
  point: 'longTimerFired',
  async create(send, guest, ms) {
    const listGuests = async (): Promise<readonly string[]> => [
      ...(decodeResult(await send(toRequest('query', 'list'))) as Seats['held']).keys(),
    ];
    // The random guests may hold all seats.
    const other = (await listGuests()).find((name) => name.startsWith('g'));
    if (other) await send(toRequest('call', 'release', other));
    await send(toRequest('call', 'hold', { guest, ms }));
    return async () => !(await listGuests()).includes(guest);
  },
};

const EXPIRING_IDEMPOTENCY_KEY: Expiring = {
  description: 'an idempotency key',
  point: 'idempotencyKeyExpired',
  fixedMs: HOUR_MS,
  async create(send, once) {
    const request = { ...toRequest('call', 'release', once), once };
    const { index } = await send(request);
    return async () => (await send(request))['index'] !== index;
  },
};

function createVersion2(upgrade: (state: Seats) => unknown): AnyMachine {
  return checkDefinition({ ...seats, version: 2, upgrade });
}

const corrected = createVersion2(({ free, held }) => ({ free: free.toReversed(), held }));
const faulty = [
  createVersion2(({ free }) => free.reverse()),
  createVersion2(({ free }) => free.push(SEATS)),
  createVersion2(() => JSON.parse('')),
];

const UPGRADE_PROBABILITY = 0.05;

const first = checkDefinition(seats);
const audits = new WeakMap<Plan, Audit>();
const selectCode = createRollout(first, faulty, corrected);

function createSystem(code: AnyMachine): BuiltInSystem {
  return createMachineSystem(code, { generate, invariant: hasEachSeatOnce }, audits);
}

const replayedSystem: BuiltInSystem = {
  ...createSystem(corrected),
  openMachine: (tables, plan, node = 0) =>
    createSystem(selectCode(plan, node)).openMachine(tables, plan),
  asking: (plan) => addUpgrades(createSystem(first).asking(plan)),
};

/** Asks for the corrected version once the first is enabled. When that is in effect, the request is a barrier. */
function addUpgrades(workload: Workload<unknown>): Workload<unknown> {
  const op = 'machine.enable';
  let isEnabled = false;
  return {
    ...workload,
    draw: (prng, id, client) =>
      isEnabled && prng.happens(UPGRADE_PROBABILITY)
        ? { op, machine: first.name, version: corrected.version }
        : workload.draw(prng, id, client),
    learn(client, request, result) {
      workload.learn(client, request, result);
      if (result.kind === 'ok' && (request as { readonly op: string }).op === op) isEnabled = true;
      if (result.kind === 'rejected' && result.code === 'NOT_READY') isEnabled = false;
    },
  };
}

/** Few keys, so that the clients repeat their own and each other's. */
const IDEMPOTENCY_KEYS = 3;

function addIdempotencyKeys(workload: Workload<unknown>): Workload<unknown> {
  const draw: typeof workload.draw = (prng, id, client) => {
    const request = workload.draw(prng, id, client) as SeatRequest;
    if (request.name !== 'release' || prng.happens(0.5)) return request;
    return { ...request, once: `once${prng.integer(1, IDEMPOTENCY_KEYS)}` };
  };
  return { ...workload, draw };
}

export const machineSystem: ExpiringSystem<unknown> = {
  ...replayedSystem,
  asking: (plan) => addIdempotencyKeys(replayedSystem.asking(plan)),
  checkHistory: (history, plan) =>
    replayedSystem.checkHistory(history, plan) ?? checkSeats(history as History<SeatRequest>),
  expiring: [EXPIRING_SESSION, EXPIRING_TIMER, EXPIRING_IDEMPOTENCY_KEY],
};

/**
 * Deploys versions of a machine as the faults of a run restart its nodes, and so in any order. A node goes
 * from the first code to the corrected one, maybe through one whose `upgrade` is faulty. If the cluster
 * enables the new version too early, a node that cannot apply it crashes.
 */
function createRollout(
  first: AnyMachine,
  faulty: readonly AnyMachine[],
  corrected: AnyMachine,
): (plan: Plan, node: number) => AnyMachine {
  const stagesByRun = new WeakMap<Plan, Map<number, number>>();
  return (plan, node) => {
    // A node that joins must run the version in effect, which is up to its operator.
    if (plan.spares.length > 0) return corrected;
    const stages = stagesByRun.get(plan) ?? new Map<number, number>();
    stagesByRun.set(plan, stages);
    const prng = derivePrng(plan.seed, 'rollout', node, stages.get(node) ?? 0);
    const stage = (stages.get(node) ?? -1) + prng.pick([1, 2, 2, 3]);
    stages.set(node, stage);
    return [first, prng.pick(faulty)][stage] ?? corrected;
  };
}
