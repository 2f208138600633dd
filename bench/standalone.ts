import { type Harness, withHarness } from '../lib/cli/bench/harness.ts';
import { parseBenchOptions } from '../lib/cli/bench/options.ts';
import { toErrorReport } from '../lib/cli/errors.ts';
import { CommanderError } from '../lib/cli/parser.ts';
import { BENCH, type BENCH_COMMAND } from '../lib/cli/syntax/bench.ts';
import type { OptionTable, OptionValues, ParsedArgs } from '../lib/cli/syntax/types.ts';
import { throwConfigError } from '../lib/util/config-errors.ts';
import { ConfigError } from '../lib/util/errors.ts';
import { parseCommandLine } from './parse-command-line.ts';
import { supportsSecret } from './secret-support.ts';

const CLIENT_MODES = {
  raw: 'raw protocol',
  library: 'client library',
  both: 'raw protocol and client library, interleaved',
};

/** How the load reaches raftmq. */
type ClientMode = keyof typeof CLIENT_MODES;

export type StandaloneSpec<Options extends OptionTable> = {
  /** What the benchmark measures. It completes the sentence "Measures …". */
  readonly measures: string;
  readonly options: Options;
  /** Overrides the client mode in the header, if `--library` does not determine it. */
  readonly clientMode?: (values: OptionValues<Options>) => ClientMode | undefined;
  /** Option defaults that differ from those of `raftmq bench`. */
  readonly defaults?: OptionValues<typeof BENCH>;
};

/**
 * Runs a benchmark that has its clusters on loopback, and exits the process. The nodes get a secret,
 * unless `--open` is given or one of the builds in `--other` or `--build` has no support for it.
 */
export function runStandalone<Options extends OptionTable>(
  spec: StandaloneSpec<Options>,
  benchmark: (harness: Harness, values: OptionValues<Options>) => Promise<boolean>,
): Promise<never> {
  const title = `Measures ${spec.measures}`;
  return runScript(title, { ...spec.options, open: BENCH.open }, async (args) => {
    const options = parseBenchOptions(args as ParsedArgs<typeof BENCH_COMMAND>, spec.defaults);
    const values = args.options as OptionValues<Options>;
    if (options.comparison !== null) {
      throwConfigError(
        `${options.comparison.option}: this comparison is only available in raftmq bench`,
      );
    }
    const { other, build } = values as { readonly other?: string; readonly build?: string };
    const builds = (other ?? build)?.split(',') ?? [];
    const secret = builds.every(supportsSecret) ? options.secret : undefined;
    return await withHarness({ ...options, secret }, (harness) => {
      const mode = spec.clientMode?.(values);
      harness.printHeader(title, mode && CLIENT_MODES[mode]);
      return benchmark(harness, values);
    });
  });
}

/** Runs a program of `npm run benchmark` and exits the process. Invalid options give exit code 2. */
export async function runScript<Options extends OptionTable>(
  title: string,
  options: Options,
  main: (args: ParsedArgs<{ readonly options: Options }>) => Promise<number>,
): Promise<never> {
  const syntax = { summary: `${title}.`, options };
  const run = () =>
    main(parseCommandLine(process.argv.slice(2), syntax, 'npm run benchmark -- NAME'));
  const exitCode = await Promise.try(run).catch((error: unknown) => {
    // The help has been printed.
    if (error instanceof CommanderError) return error.exitCode;
    const problems = error instanceof ConfigError ? error.problems : [toErrorReport(error).reason];
    for (const problem of problems) process.stderr.write(`${problem}\n`);
    return error instanceof ConfigError ? 2 : 1;
  });
  // The sockets of an interrupted benchmark would keep the process alive.
  process.exit(exitCode);
}
