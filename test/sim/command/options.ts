import { Command } from 'commander';
import { choice, integer, matching, type ValueType } from '../../../config/values.ts';
import { FAULT_NAMES, type Fault } from '../../../lib/sim/faults/kinds.ts';
import type { PlanChanges } from '../../../lib/sim/plan.ts';
import { throwConfigError } from '../../../lib/util/config-errors.ts';
import { suggestion } from '../../../lib/util/suggest.ts';
import type { CatalogEntry } from '../run-scenario.ts';
import { CATALOG, findScenarios } from '../scenarios/catalog.ts';
import { generateSeedPlan } from '../seed-cycle.ts';

const SEED_MAX = 2 ** 32 - 1;
/** How long to simulate if no seeds or duration are specified. */
const DEFAULT_SECONDS = 20;
const BY_SEED = '(default: chosen by the seed)';

const OPTIONS: readonly (readonly [flags: string, description: string, type?: ValueType])[] = [
  [
    '--seed <N>',
    'the first seed (default: 1); without --seeds or --seconds, run only this seed',
    integer(0, SEED_MAX),
  ],
  ['--seeds <N>', 'the number of seeds to run', integer(1, SEED_MAX)],
  [
    '--seconds <S>',
    `how long to run (default: ${DEFAULT_SECONDS}, or unlimited with --seeds)`,
    integer(1, 86_400),
  ],
  ['--nodes <K>', `the number of nodes per cluster ${BY_SEED}`, integer(1, 9)],
  ['--faults <LIST>', `inject only these faults, or none ${BY_SEED}`],
  [
    '--keep <LIST>',
    'run only the fault script actions with these indexes, or none',
    matching('none, or indexes such as 0,3,4', /^(?:none|\d+(?:,\d+)*)$/),
  ],
  [
    '--trouble <MS>',
    `the length of the fault phase in simulated time ${BY_SEED}`,
    integer(1, 3_600_000),
  ],
  ['--connections <N>', `the number of client connections ${BY_SEED}`, integer(1, 9)],
  [
    '--calm <X>',
    'multiply the pauses between client requests by X (default: 1)',
    integer(1, 10_000),
  ],
  ['--scenario <NAME>', 'run only this scenario or suite, or all of them, without the random runs'],
  ['--twice', 'run every seed twice and check that both runs are identical'],
  [
    '--watch <HOW>',
    'show one run as a transcript, story, diagram or svg',
    choice(['diagram', 'svg', 'transcript', 'story']),
  ],
  [
    '--from <MS>',
    'the start of the diagram in simulated time (default: shortly before the end)',
    integer(0, 1e9),
  ],
  [
    '--to <MS>',
    'the end of the diagram in simulated time (default: the end of the run)',
    integer(0, 1e9),
  ],
  ['--json', 'print the result as a line of JSON'],
];

type Options = Readonly<
  Partial<
    Record<
      'seed' | 'seeds' | 'seconds' | 'nodes' | 'trouble' | 'connections' | 'calm' | 'from' | 'to',
      number
    > &
      Record<'faults' | 'keep' | 'scenario' | 'watch', string> &
      Record<'twice' | 'json', true>
  >
>;

export type SimulateOptions = ReturnType<typeof readSimulateOptions>;

/** Prints the help and exits if `argv` asks for it. */
function parseCommandLine(argv: readonly string[]): Options {
  const command = new Command('npm run simulate --')
    .description('Run deterministic cluster simulations with fault injection.')
    .configureOutput({
      outputError: (text) => throwConfigError(text.replace(/^error: /, '').trim()),
    });
  for (const [flags, description, type] of OPTIONS) {
    const [name = ''] = flags.split(' ');
    if (type) command.option(flags, description, (text) => parseValue(name, text, type));
    else command.option(flags, description);
  }
  return command.parse(argv, { from: 'user' }).opts();
}

function parseValue(name: string, text: string, type: ValueType): unknown {
  const value = type.parse(text);
  if (type.validate(value).length > 0)
    throwConfigError(`${name} ${text}: expected ${type.expected}`);
  return value;
}

/** @throws {ConfigError} if an option is unknown, invalid, or has no effect beside the others. */
export function readSimulateOptions(argv: readonly string[]) {
  const options = parseCommandLine(argv);
  const without = parseDisabledFaults(options);
  const scenarios = parseScenarios(options);
  const { seed, seeds, seconds, watch: watchMode = null, from: fromMs, to: toMs } = options;
  const { nodes: size, trouble: troubleMs, connections, calm } = options;
  const keep = options.keep?.split(',').flatMap((index) => (index === 'none' ? [] : Number(index)));
  const changes = omitUndefined({ size, without, keep, troubleMs, connections, calm });
  const isSingleRun = seed !== undefined && seeds === undefined && seconds === undefined;
  const problems = findConflicts(options, watchMode, isSingleRun);
  if (seed !== undefined && seeds !== undefined && seed + seeds - 1 > SEED_MAX)
    problems.push(`--seeds ${seeds}: the range exceeds the maximum seed, ${SEED_MAX}`);
  if (problems.length === 0 && seed !== undefined)
    problems.push(...findUnknownActions(seed, changes));
  if ((fromMs ?? -1) >= (toMs ?? Infinity))
    problems.push(`--from ${fromMs} must be less than --to ${toMs}`);
  if (problems.length > 0) throwConfigError(...problems);
  return {
    firstSeed: seed ?? 1,
    seeds: seeds ?? (isSingleRun || watchMode !== null ? 1 : Infinity),
    seconds: seconds ?? (seeds !== undefined || isSingleRun ? Infinity : DEFAULT_SECONDS),
    changes,
    scenarios,
    json: options.json ?? false,
    twice: options.twice ?? false,
    watchMode,
    span: omitUndefined({ fromMs, toMs }),
  };
}

function omitUndefined<T extends object>(record: T): { [Name in keyof T]?: NonNullable<T[Name]> } {
  const fields = Object.entries(record).filter(([, value]) => value !== undefined);
  return Object.fromEntries(fields) as { [Name in keyof T]?: NonNullable<T[Name]> };
}

/** Returns an error for each option that has no effect in combination with the others. */
function findConflicts(options: Options, watchMode: string | null, isSingleRun: boolean): string[] {
  const isDiagram = watchMode === 'diagram' || watchMode === 'svg';
  const conflicts: readonly (readonly [
    applies: boolean,
    names: readonly (keyof Options)[],
    reason: string,
  ])[] = [
    [
      watchMode !== null,
      ['seeds', 'seconds', 'twice', 'json'],
      'cannot be combined with --watch, which shows a single run',
    ],
    [
      options.scenario !== undefined,
      ['nodes', 'faults', 'keep', 'trouble', 'connections', 'calm'],
      'cannot be combined with --scenario, which has a plan of its own',
    ],
    [!isDiagram, ['from', 'to'], 'requires --watch diagram or --watch svg'],
    [
      !isSingleRun,
      ['keep'],
      'requires --seed without --seeds or --seconds, because action indexes refer to one seed',
    ],
  ];
  return conflicts.flatMap(([applies, names, reason]) =>
    names
      .filter((name) => applies && options[name] !== undefined)
      .map((name) => `--${name}: ${reason}`),
  );
}

/** Returns an error for each `--keep` index that is not in the seed's fault script. */
function findUnknownActions(seed: number, { size, keep = [] }: PlanChanges): readonly string[] {
  const { length } = generateSeedPlan(seed, size === undefined ? {} : { size }).actions;
  return keep
    .filter((index) => index >= length)
    .map((index) => `--keep ${index}: the script of seed ${seed} has actions 0 to ${length - 1}`);
}

function parseScenarios({ scenario, watch }: Options): readonly CatalogEntry[] | undefined {
  if (scenario === undefined) return undefined;
  const found = findScenarios(scenario);
  const suites = [...new Set(CATALOG.map(({ suite }) => suite))];
  if (found.length === 0)
    throwConfigError(`--scenario ${scenario}: ${suggestion(scenario, suites)}`);
  if (watch !== undefined && found.length > 1)
    throwConfigError(
      `--scenario ${scenario}: --watch shows one scenario, such as ${found[0]?.name}`,
    );
  return found;
}

/** Returns the faults to disable, which are those that `--faults` does not list. */
function parseDisabledFaults({ faults }: Options): readonly Fault[] | undefined {
  if (faults === undefined) return undefined;
  const names = faults === 'none' ? [] : faults.split(',');
  const unknown = names.filter((name) => !FAULT_NAMES.some((known) => known === name));
  if (unknown.length === 0) return FAULT_NAMES.filter((name) => !names.includes(name));
  return throwConfigError(
    ...unknown.map((name) => `--faults ${name}: ${suggestion(name, FAULT_NAMES)}`),
  );
}

/** Returns the flags that reproduce a run. */
export function formatReplayFlags(seed: number, changes: PlanChanges): string {
  const { size, without = [], keep, troubleMs, connections, calm } = changes;
  const enabled = FAULT_NAMES.filter((fault) => !without.includes(fault));
  const options = [
    ['seed', seed],
    ['nodes', size],
    ['faults', without.length > 0 ? enabled.join() || 'none' : undefined],
    ['keep', keep && (keep.join() || 'none')],
    ['trouble', troubleMs],
    ['connections', connections],
    ['calm', calm],
  ] as const;
  return options
    .flatMap(([name, value]) => (value === undefined ? [] : [`--${name} ${value}`]))
    .join(' ');
}
