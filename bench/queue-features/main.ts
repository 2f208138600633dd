/** `npm run benchmark -- queue-features`: measures limits, groups, results and job history (docs/performance.md). */

import { integer, matching } from '../../config/values.ts';
import { SLICE_DEFAULTS, SLICE_OPTIONS } from '../slices.ts';
import { runStandalone } from '../standalone.ts';
import { compareBesideWaiting, compareWithBuilds, compareWithBullMq } from './comparisons.ts';
import { measureDelayEnd } from './delay.ts';
import { measureGroupCalls } from './group-calls.ts';
import { measureManyGroups, measureTenants } from './groups.ts';
import { measureMemory, measurePages } from './large-queues.ts';
import { measureRateShare } from './rate-share.ts';

const LOADS = [
  'rate',
  'kept',
  'results',
  'pages',
  'memory',
  'tenants',
  'many-groups',
  'group-calls',
  'paused',
  'limited',
  'delay',
  'plain',
  'keyed',
  'grouped',
] as const;
const LOAD_PATTERN = `(?:${LOADS.join('|')})`;
const JOBS = 1_000_000;

await runStandalone(
  {
    measures: 'rate limits, groups, results and job history, beside BullMQ if Redis is installed',
    options: {
      loads: [
        'LIST',
        `any of ${LOADS.join(', ')} (default: all)`,
        matching(`a list such as ${LOADS}`, new RegExp(`^${LOAD_PATTERN}(?:,${LOAD_PATTERN})*$`)),
      ],
      jobs: [
        'N',
        `size of the large queues; tenants uses a tenth of it, and paused and limited a hundredth (default: ${JOBS})`,
        integer(1000, 2 * JOBS),
      ],
      ...SLICE_OPTIONS,
      other: [
        'DIRS',
        'the built raftmq checkouts, separated by commas, with which plain, keyed and grouped compare this build and its control',
      ],
    },
    defaults: SLICE_DEFAULTS,
    clientMode: () => 'library',
  },
  async (harness, { loads, jobs = JOBS, other }) => {
    const measurements = {
      rate: () => measureRateShare(harness),
      kept: () => compareWithBullMq(harness, 'kept', 'drain:100'),
      results: () => compareWithBullMq(harness, 'results', 'results:100'),
      pages: () => measurePages(harness, jobs),
      memory: () => measureMemory(harness, jobs),
      tenants: () => measureTenants(harness, Math.ceil(jobs / 10)),
      'many-groups': () => measureManyGroups(harness, jobs),
      'group-calls': () => measureGroupCalls(harness, jobs),
      paused: () => compareBesideWaiting(harness, 'paused', Math.ceil(jobs / 100)),
      limited: () => compareBesideWaiting(harness, 'limited', Math.ceil(jobs / 100)),
      delay: () => measureDelayEnd(harness),
      plain: () => compareWithBuilds(harness, 'plain', 'jobs:100', other),
      keyed: () => compareWithBuilds(harness, 'keyed', 'keyed:100', other),
      grouped: () => compareWithBuilds(harness, 'grouped', 'groups:100', other),
    };
    for (const load of LOADS)
      if (loads?.split(',').includes(load) ?? true) await measurements[load]();
    return true;
  },
);
