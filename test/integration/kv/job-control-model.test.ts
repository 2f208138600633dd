import test from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import { FEATURES } from '../../../lib/raft/membership/cluster-version.ts';
import { QueueModelRun } from '../../sim/scenarios/models/queue-model-run.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { LIMITS } from '../../unit/kv/state-machine-fixture.ts';

const STEPS = runLength(720, 6000);

for (const [first, last] of [
  [5, 6],
  [6, 6],
  [7, 7],
  [6, 8],
  [7, 9],
  [9, 10],
] as const) {
  const versions = first === last ? `in version ${first}` : `from version ${first} to ${last}`;
  test(`queues on disk follow the model of the simulator ${versions}, and leave no row behind`, async (t) => {
    const directory = temporaryDirectory(t);
    const open = async () =>
      (await openDatabase({ directory, lastLogIndex: 1e9, limits: LIMITS })).machine;
    const run = new QueueModelRun(await open(), first, first + last, last >= FEATURES.jobGroups);
    t.teardown(() => run.driver.machine.close());
    for (let step = 1; step <= STEPS; step += 1) {
      if (step === STEPS / 2) run.enable(last);
      run.step();
      if (step % 20 === 0) run.compareQueues();
      if (step % 200 !== 0) continue;
      await run.driver.machine.close();
      run.driver.machine = await open();
    }
    t.notThrows(() => run.checkCleanup());
  });
}
