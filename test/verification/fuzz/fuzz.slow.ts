import test from 'ava';
import { reproduceCommand, runTarget } from './run.ts';
import { TARGETS } from './targets/all.ts';

const SEED = 1;
const DEFAULT_INPUTS = 2000;

for (const target of TARGETS) {
  test.serial(`fuzz target ${target.name} finds no fault in damaged input`, async (t) => {
    const inputs = target.quickInputs ?? DEFAULT_INPUTS;
    const options = { seed: SEED, from: 0, inputs, seconds: Number.POSITIVE_INFINITY };
    const { tried, faults } = await runTarget(target, options);
    const [fault] = faults;
    if (fault) t.fail(`${fault.message}\nReproduce with: ${reproduceCommand(target, SEED, fault)}`);
    t.is(tried, inputs);
  });
}
