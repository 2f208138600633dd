import type { Prng } from '../../../lib/sim/prng.ts';

/** A parser, or a group of parsers, that the fuzzer feeds with damaged input. */
export type FuzzTarget = {
  /** A unique kebab-case name. `npm run check -- fuzz --only` selects targets by it. */
  readonly name: string;
  /** How many inputs the tests try. Defaults to 2,000; lower it if an input is expensive. */
  readonly quickInputs?: number;
  /** If set, `npm run check -- fuzz` tries exactly this many inputs, however long that takes. */
  readonly fullInputs?: number;
  /** True if a result depends on earlier inputs, so that reproducing a fault must replay them. */
  readonly stateful?: boolean;
  /** Prepares a run. Expensive setup belongs here, because every run imports all targets. */
  start(): FuzzSession | Promise<FuzzSession>;
};

export type FuzzSession = {
  /** Valid inputs for the mutator to damage. They must be the same in every run. */
  readonly samples: readonly Uint8Array[];
  /** Builds an input that mutation is unlikely to reach. If present, it supplies half of the inputs. */
  generate?(random: Prng): Uint8Array;
  /**
   * Feeds one input to the parser. Throwing or rejecting reports a fault, so this function must catch
   * the errors that the parser is documented to throw. `random` is seeded for this input.
   */
  check(input: Buffer, random: Prng): void | Promise<void>;
  /** Releases what `start` acquired. Throwing reports a fault. */
  close?(): void | Promise<void>;
};
