import test from 'ava';
import { FAILOVER_SCENARIOS } from './failover-scenarios.ts';
import { LINK_SCENARIOS } from './link-scenarios.ts';
import { RAFT_SCENARIOS } from './raft-scenarios.ts';

for (const [title, run] of Object.entries({
  ...RAFT_SCENARIOS,
  ...LINK_SCENARIOS,
  ...FAILOVER_SCENARIOS,
})) {
  test.serial(title, (t) => t.notThrowsAsync(run(1)));
}
