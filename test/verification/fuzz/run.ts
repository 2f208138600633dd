import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import { mutate } from './mutate.ts';
import type { FuzzSession, FuzzTarget } from './target.ts';

export type FuzzOptions = {
  readonly seed: number;
  /** The number of the first input. An input depends only on the seed, the target and its number. */
  readonly from: number;
  /** The run stops after this many inputs or this many seconds, whichever comes first. */
  readonly inputs: number;
  readonly seconds: number;
};

export type Fault = { readonly inputNumber: number; readonly message: string };
export type FuzzResult = { readonly tried: number; readonly faults: readonly Fault[] };

/** A run stops after this many faults, since further ones are mostly duplicates. */
const MAX_FAULTS = 5;
const MAX_BYTES_SHOWN = 200;

/** Runs one target in this process. `onInput` is called before each input is checked. */
export async function runTarget(
  target: FuzzTarget,
  { seed, from, inputs, seconds }: FuzzOptions,
  onInput?: (inputNumber: number) => void,
): Promise<FuzzResult> {
  const session = await target.start();
  const deadline = performance.now() + seconds * 1000;
  const faults: Fault[] = [];
  let tried = 0;
  while (tried < inputs && faults.length < MAX_FAULTS && performance.now() < deadline) {
    const inputNumber = from + tried;
    const random = derivePrng(seed, target.name, inputNumber);
    const input = createInput(session, random);
    onInput?.(inputNumber);
    tried += 1;
    try {
      await session.check(Buffer.from(input), random);
    } catch (error) {
      const hex = input.toString('hex', 0, MAX_BYTES_SHOWN);
      faults.push({ inputNumber, message: `${describe(error)}\n${input.length} bytes: ${hex}` });
    }
  }
  try {
    await session.close?.();
  } catch (error) {
    faults.push({ inputNumber: from + tried - 1, message: describe(error) });
  }
  return { tried, faults };
}

function createInput(session: FuzzSession, random: Prng): Buffer {
  const { samples } = session;
  if (session.generate === undefined || (samples.length > 0 && random.happens(0.5))) {
    return mutate(random.pick(samples), random, samples);
  }
  const generated = session.generate(random);
  return random.happens(0.25) ? mutate(generated, random) : Buffer.from(generated);
}

function describe(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

export function reproduceCommand(target: FuzzTarget, seed: number, fault: Fault): string {
  const from = target.stateful ? 0 : fault.inputNumber;
  const range = `--from ${from} --inputs ${fault.inputNumber - from + 1}`;
  return `npm run check -- fuzz --only ${target.name} --seed ${seed} ${range}`;
}
