import type { End, JobSpec, Situation } from './model.ts';

const MINUTE = 60;

function sound(count: number, takes: number): readonly JobSpec[] {
  return Array.from({ length: count }, () => ({ takes }));
}

/** Returns fatal jobs that arrive at an interval. */
function fatal(count: number, every = 0, changes: Partial<JobSpec> = {}): readonly JobSpec[] {
  const spec = { takes: 1, ends: 'crash', ...changes } as const;
  return Array.from({ length: count }, (_, i) => ({ arrives: i * every, ...spec }));
}

function outages(count: number, end: End): NonNullable<Situation['outages']> {
  return Array.from({ length: count }, (_, i) => [100 * (i + 1), end]);
}

const [SHORT, LONG] = [sound(39, 10), sound(39, 10 * MINUTE)];
const BACKLOG = sound(400, 10 * MINUTE).map((job) => ({ ...job, arrives: 1 }));
const ORDERLY = fatal(1, 0, { ends: 'shutdown' });

/** Unless its name says otherwise, each has one process and 39 sound jobs of ten minutes. */
export const SITUATIONS: Readonly<Record<string, Situation>> = {
  'Two unrelated kills': { jobs: LONG, outages: outages(2, 'crash') },
  'Three unrelated kills': { jobs: LONG, outages: outages(3, 'crash') },
  'Six deployments': { jobs: LONG, outages: outages(6, 'shutdown') },
  'Two deployments, a job of 2 h ahead of 400': {
    jobs: [...sound(1, 120 * MINUTE), ...BACKLOG],
    outages: outages(2, 'shutdown'),
  },
  'One fatal job, beside short jobs': { jobs: [...fatal(1), ...SHORT] },
  'One fatal job': { jobs: [...fatal(1), ...LONG] },
  'One fatal job, four processes': { jobs: [...fatal(1), ...LONG], processes: 4 },
  'One fatal job after two kills': {
    jobs: [...fatal(1, 0, { arrives: 300 }), ...LONG],
    outages: outages(2, 'crash'),
  },
  'Five fatal jobs at once': { jobs: [...fatal(5), ...LONG] },
  'Ten fatal jobs, 5 min apart': { jobs: [...fatal(10, 5 * MINUTE), ...LONG] },
  'Ten fatal jobs, 5 min apart, four processes': {
    jobs: [...fatal(10, 5 * MINUTE), ...LONG],
    processes: 4,
  },
  'Ten fatal single attempts, beside one job': {
    jobs: [...fatal(10, 5 * MINUTE, { hasOneAttempt: true }), ...LONG.slice(0, 1)],
  },
  'Ten fatal jobs, beside one job': { jobs: [...fatal(10, 5 * MINUTE), ...LONG.slice(0, 1)] },
  'An orderly exit, beside short jobs': { jobs: [...ORDERLY, ...SHORT] },
  'An orderly exit': { jobs: [...ORDERLY, ...LONG] },
  'An orderly exit, ahead of 400 jobs': { jobs: [...ORDERLY, ...BACKLOG] },
  'An orderly exit, four processes': { jobs: [...ORDERLY, ...LONG], processes: 4 },
};
