import type { Configuration } from '../../../../../lib/raft/types.ts';
import type { Prng } from '../../../../../lib/sim/prng.ts';

export const MEMBERS = [1, 2, 3].map((id) => {
  const at = (port: number): string => `tcp://127.0.0.1:${port + id}`;
  return { id, peer: at(7100), client: at(7200), events: at(7300), incarnation: id };
});

export const CONFIGURATION: Configuration = {
  voters: [1, 2],
  outgoing: [],
  learners: [3],
  promoting: [3],
  members: MEMBERS,
  version: 3,
  history: 77,
};

const ODD_NUMBERS = [0, 1, 2, 3, -1, 0.5, 255, 2 ** 31, 2 ** 32, 2 ** 48, 2 ** 53 - 1, 1e300];
const ODD_VALUES: readonly unknown[] = [
  null,
  true,
  false,
  '',
  'constructor',
  [],
  [null],
  {},
  { toString: 1 },
];

/** Returns a copy of `value` in which one part, at any depth, is replaced or removed. */
export function mutateValue(value: unknown, random: Prng): unknown {
  const isContainer = typeof value === 'object' && value !== null && !ArrayBuffer.isView(value);
  const parts = isContainer ? Object.entries(value) : [];
  if (parts.length === 0 || random.happens(0.05)) {
    const keepsType = typeof value === 'number' && random.happens(0.7);
    return random.pick<unknown>(keepsType ? ODD_NUMBERS : [...ODD_NUMBERS, ...ODD_VALUES]);
  }
  const chosen = random.pick(parts);
  if (random.happens(0.1)) parts.splice(parts.indexOf(chosen), 1);
  else chosen[1] = mutateValue(chosen[1], random);
  return Array.isArray(value) ? parts.map(([, part]) => part) : Object.fromEntries(parts);
}

export function jsonBytes(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}

/** Runs `work`, and accepts a failure only if it has the documented type and mentions `subject`. */
export async function allowError(
  type: abstract new (...args: never[]) => Error,
  subject: string,
  work: () => unknown,
): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (!(error instanceof type) || !error.message.includes(subject)) throw error;
  }
}
