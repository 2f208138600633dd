import { generateSecret, NO_SECRET } from '../../auth/secret.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { resolveConfig } from '../settings.ts';
import { BENCH, type BENCH_COMMAND } from '../syntax/bench.ts';
import type { OptionValues, ParsedArgs } from '../syntax/types.ts';

const DEFAULTS = {
  op: 'put',
  outstanding: [1, 64, 256, 1000],
  seconds: 5,
  size: 100,
  keys: [100_000],
  nodes: 3,
  rounds: 5,
  data: '.',
  json: false,
  open: false,
  curve: false,
} as const;

const LIBRARY_URL = new URL('../../client/client.js', import.meta.url).href;

export type BenchOptions = ReturnType<typeof parseBenchOptions>;

/** The settings that distinguish one cluster of a comparison from the other. */
export type Variant = {
  readonly name: string;
  readonly runtime?: string;
  readonly keys?: number;
  /** Runs the cluster without the secret of the benchmark. */
  readonly isOpen?: boolean;
};

/**
 * Parses and validates the options of a benchmark.
 *
 * @param defaults option defaults that differ from those of `raftmq bench`.
 * @throws {ConfigError} listing every invalid option and node setting.
 */
export function parseBenchOptions(
  args: ParsedArgs<typeof BENCH_COMMAND>,
  defaults: OptionValues<typeof BENCH> = {},
) {
  // A benchmark script has further options of its own.
  const given = Object.entries(args.options).filter(([name]) => name in BENCH);
  const values: typeof defaults = Object.fromEntries(given);
  const {
    runtime = '',
    library,
    open,
    curve,
    keys,
    ...rest
  } = { ...DEFAULTS, ...defaults, ...values };
  // Validating the settings here gives one clear error instead of one from each node.
  const { access, client } = resolveConfig(args);
  const maxSize = client.valueBytes - 5; // A msgpack string has a header of up to 5 bytes.
  const comparisons = findComparisons(runtime, keys, curve);
  const [comparison = null] = comparisons;
  const comparisonOptions = comparisons.map(({ option }) => option).join(' and ');
  const problems = [
    rest.size > maxSize &&
      `--size ${rest.size}: the maximum is ${maxSize} bytes; raise client.valueBytes for larger values`,
    comparisons.length > 1 && `${comparisonOptions}: only one comparison can run at a time`,
    (open || curve) &&
      access.keys !== '' &&
      `${open ? '--open' : '--curve'} cannot be combined with access.keys, because it runs an open cluster`,
    keys.length > 1 && keys[0] === keys[1] && `--keys ${keys}: the two key counts must differ`,
  ].filter((problem) => problem !== false);
  if (problems.length > 0) throwConfigError(...problems);
  return {
    ...rest,
    keys: keys[0] as number,
    /** The two variants to compare and the option that requested them, or null for a single cluster. */
    comparison,
    /** The value of `RAFTMQ_SECRET` during the benchmark. Key files need none. */
    secret: open ? NO_SECRET : access.keys === '' ? generateSecret() : undefined,
    /** With `--library`, the module URL of the client library. */
    library: library && LIBRARY_URL,
    settings: {
      ...args.settings,
      // A single runtime is an ordinary node setting.
      ...(runtime !== '' && !runtime.includes(',') && { runtime }),
      // The driver needs the keys too, even if they came from a file or the environment.
      ...(access.keys !== '' && { 'access.keys': access.keys }),
    },
    configFile: args.configFile,
  };
}

function findComparisons(runtime: string, keys: readonly number[], curve: boolean) {
  const variantsByOption: Readonly<Record<string, readonly Variant[]>> = {
    '--runtime': runtime.split(',').map((name) => ({ name, runtime: name })),
    '--keys': keys.map((count) => ({ name: `${count} keys`, keys: count })),
    '--curve': curve ? [{ name: 'plain', isOpen: true }, { name: 'curve' }] : [],
  };
  return Object.entries(variantsByOption).flatMap(([option, [first, second]]) => {
    return first && second ? [{ option, variants: [first, second] as const }] : [];
  });
}
