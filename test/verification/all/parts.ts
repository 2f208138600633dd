/** One verification stage: a program that runs for a given time and prints a JSON report. */
export type Stage = {
  readonly name: string;
  readonly claim: string;
  /** The fraction of the total time that the stage gets. */
  readonly share: number;
  readonly argv: (seconds: number) => readonly string[];
  /** The fields of the report that describe its coverage. */
  readonly covered: readonly string[];
};

/** The JSON that a stage printed. */
export type StageReport = Readonly<Record<string, unknown>>;

const MODEL_CHECK = [
  'dist/test/verification/model-check/main.js',
  '--json',
  '--states',
  '16000000',
];
const SIMULATE = ['dist/test/sim/command/main.js', '--json'];
const SIMULATION_FIELDS = [
  'seeds',
  'small_disk_runs',
  'events',
  'operations',
  'leader_changes',
  'simulated_hours',
];
const CRASH_STATES = ['dist/test/verification/crash-states/main.js', '--json', '--operations', '4'];

/** All stages, the most informative first. */
export const STAGES: readonly Stage[] = [
  {
    name: 'simulation',
    claim: 'simulated clusters stay safe under faults and recover afterwards',
    share: 0.45,
    argv: (seconds) => [...SIMULATE, '--seed', '1', '--seconds', `${seconds}`],
    covered: [...SIMULATION_FIELDS, 'idle_faults', 'missed_places'],
  },
  {
    name: 'determinism',
    claim: 'each seed produces the same run twice',
    share: 0.05,
    argv: (seconds) => [...SIMULATE, '--twice', '--seed', '1000001', '--seconds', `${seconds}`],
    covered: SIMULATION_FIELDS,
  },
  {
    name: 'model checking',
    claim: 'no event order within the bounds violates an invariant of the Raft core',
    share: 0.15,
    argv: (seconds) => [...MODEL_CHECK, '--seconds', `${seconds}`],
    covered: ['bounds', 'states', 'transitions', 'depth', 'isExhausted'],
  },
  {
    name: 'crash states',
    claim: 'the log recovers all acknowledged writes after a crash at any step',
    share: 0.1,
    argv: (seconds) => [...CRASH_STATES, '--seconds', `${seconds}`],
    covered: ['sequences', 'states', 'distinct', 'exhaustiveTo'],
  },
  {
    name: 'mutation testing',
    claim: 'every mutant is detected',
    share: 0.25,
    argv: (seconds) => [
      'dist/test/verification/mutation/main.js',
      '--json',
      '--minutes',
      `${seconds / 60}`,
    ],
    covered: ['planted', 'killed', 'survivors', 'unreached', 'left', 'kinds', 'detectors'],
  },
];

/** The report fields that describe a violation. They are present only if there is one. */
const FAILURE_FIELDS = ['failed', 'found', 'failure'];

/**
 * Returns the coverage and failure fields of a report. Output that was not JSON is returned as is.
 */
export function extractCoverage({ covered }: Stage, report: StageReport): StageReport {
  if ('output' in report) return report;
  const failures = FAILURE_FIELDS.filter((name) => report[name]);
  return Object.fromEntries([...covered, ...failures].map((name) => [name, report[name] ?? null]));
}
