/** A short run of `npm run check -- calls`. It has no reference build, so it needs no git history. */
import test from 'ava';
import { type Build, startBuild } from './build.ts';
import { checkProgram } from './check.ts';
import { describeProgram } from './describe.ts';
import { generatePrograms } from './generate.ts';
import { chooseTxnMix } from './mix.ts';
import { checkQueueProgram } from './queue-check.ts';
import { generateQueueProgram, STEADY_PROGRAMS } from './queue-programs.ts';

/** Each seed stands for a mix of calls that is easy to make slow. Check them if the generator changes. */
const CASES = [
  { seed: 14, hasLoss: false, mix: 'gets with `atLeast` and writes of one key' },
  { seed: 43, hasLoss: false, mix: 'gets with `withTtl` and writes of one key' },
  { seed: 70, hasLoss: false, mix: 'puts and swaps of objects for one key' },
  { seed: 35, hasLoss: false, mix: 'hundreds of range deletions' },
  { seed: 96, hasLoss: true, mix: 'gets of a large value and writes, with lost replies' },
];

let build: Build;
let follower: Build;
test.before(async () => {
  build = await startBuild('.');
  follower = await startBuild('.', Infinity, 3);
});
test.after.always(() => Promise.all([build?.close(), follower?.close()]));

for (const { seed, hasLoss, mix } of CASES) {
  test.serial(`calls keep their order and their cost in a program of ${mix}`, async (t) => {
    const program = generatePrograms(seed)[hasLoss ? 1 : 0];
    const { violations } = await checkProgram(program, build, null);
    const command = `npm run check -- calls --seed ${seed} --seeds 1 --shrink --reference none`;
    t.deepEqual(violations, [], `${describeProgram(program)}\nrepeat with: ${command}`);
  });
}

for (const program of STEADY_PROGRAMS) {
  test.serial(
    `calls for a queue keep their order and their cost with ${program.name}`,
    async (t) => {
      t.deepEqual((await checkQueueProgram(program, build, null)).violations, []);
    },
  );
}

test.serial('transactions of several keys keep their order through a follower', async (t) => {
  for (const program of generatePrograms(3, chooseTxnMix))
    t.deepEqual((await checkProgram(program, follower, null)).violations, []);
});

test.serial('random calls for queues keep their order through a follower', async (t) => {
  for (const program of [3, 6].map(generateQueueProgram))
    t.deepEqual((await checkQueueProgram(program, follower, null)).violations, []);
});
