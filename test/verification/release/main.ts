/**
 * Runs every check that a release must pass, one at a time, because the soak test checks timing.
 *
 *     npm run check -- all [--only upgrade,soak] [--seed S] [--list]
 */
import { randomInt } from 'node:crypto';
import { exitWithUsage, parseFlags, parsePositive } from '../../e2e/soak/harness.ts';
import { listSteps, runSteps, selectSteps } from './steps.ts';

const flags = parseFlags({
  only: { type: 'string', default: '' },
  seed: { type: 'string', default: `${randomInt(1, 100_000_000)}` },
  list: { type: 'boolean', default: false },
});
const steps =
  selectSteps(listSteps(parsePositive('--seed', flags.seed)), flags.only.split(',')) ??
  exitWithUsage(`--only "${flags.only}" names an unknown step; --list shows the steps`);

// An orderly exit removes the directories of the releases.
process.on('SIGINT', () => process.exit(130));
if (flags.list) for (const { name, command } of steps) console.log(`${name}: ${command}`);
else if (!(await runSteps(steps, console.log))) process.exitCode = 1;
