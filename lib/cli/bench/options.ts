import { readAll, refuse } from '../../kit/refuse.ts';
import { type Arguments, configOf } from '../arguments.ts';
import { BENCH, type Values, valuesOf } from '../options.ts';

/** What options have that are not given. */
const USUAL = {
  op: 'put',
  outstanding: [1, 64, 256, 1000],
  seconds: 5,
  size: 100,
  keys: [100_000],
  nodes: 3,
  rounds: 5,
  data: '.',
  json: false,
  curve: false,
} as const;

const OUR_LIBRARY = new URL('../../client/client.js', import.meta.url).href;

export type BenchOptions = ReturnType<typeof readBenchOptions>;

/** One of two clusters that are compared, and what it has besides the options: only that tells the two apart. */
export type Variant = {
  readonly name: string;
  readonly runtime?: string;
  readonly keys?: number;
  /** It has keys of its own, and lets in nobody without one. */
  readonly curve?: boolean;
};

/**
 * Reads what was given to a benchmark.
 *
 * @param usual what options have that are not given, where that differs from `raftmq bench`.
 * @throws {ConfigError} with all that is wrong, settings of the nodes included.
 */
export function readBenchOptions(typed: Arguments, usual: Values<typeof BENCH> = {}) {
  const { given, config } = readAll({
    given: () => valuesOf(typed.options, BENCH),
    // the nodes would refuse wrong settings, but one after the other and less readably
    config: () => configOf(typed),
  });
  const { runtime = '', library, curve, keys, ...all } = { ...USUAL, ...usual, ...given };
  const { access, client } = config;
  const sizeMax = client.valueBytes - 5; // msgpack writes the length before a text
  const comparisons = comparisonsIn(runtime, keys, curve);
  const [compared = null] = comparisons;
  const asked = comparisons.map(({ option }) => option).join(' and ');
  const problems = [
    all.size > sizeMax && `--size ${all.size}: client.valueBytes allows ${sizeMax}`,
    comparisons.length > 1 && `${asked}: one comparison at a time`,
    curve && access.keys !== '' && '--curve: not beside access.keys: it makes its own keys',
    keys.length > 1 && keys[0] === keys[1] && `--keys ${keys}: there is nothing to compare`,
  ].filter((problem) => problem !== false);
  if (problems.length > 0) refuse(...problems);
  return {
    ...all,
    keys: keys[0] as number,
    /** Two clusters that get the same load by turns, and the option that asks for it; null: there is one. */
    compared,
    /** Address of the client library to go through, if it was asked for. */
    library: library && OUR_LIBRARY,
    settings: {
      ...typed.settings,
      // one is a setting of the nodes like any other
      ...(runtime !== '' && !runtime.includes(',') && { runtime }),
      // the load needs it too, wherever it was said
      ...(access.keys !== '' && { 'access.keys': access.keys }),
    },
    configFile: typed.configFile,
  };
}

function comparisonsIn(runtime: string, keys: readonly number[], curve: boolean) {
  const all: Readonly<Record<string, readonly Variant[]>> = {
    '--runtime': runtime.split(',').map((name) => ({ name, runtime: name })),
    '--keys': keys.map((count) => ({ name: `${count} keys`, keys: count })),
    '--curve': curve ? [{ name: 'plain' }, { name: 'curve', curve }] : [],
  };
  return Object.entries(all).flatMap(([option, [first, second]]) => {
    return first && second ? [{ option, sides: [first, second] as const }] : [];
  });
}
