import test from 'ava';
import {
  checkStalledClients,
  STALL_SCENARIOS,
} from '../../sim/scenarios/models/stalled-clients.ts';

for (const scenario of STALL_SCENARIOS) {
  const { clients, bytes, count } = scenario;
  const stalled = `${clients} clients stall with ${count} results of ${bytes} bytes`;
  test.serial(`the budget holds and a reader is served when ${stalled}`, async (t) => {
    t.is(await checkStalledClients(scenario), null);
  });
}
