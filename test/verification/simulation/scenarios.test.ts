import test from 'ava';
import { DATABASE_SCENARIOS } from './database-scenarios.ts';
import { FAILOVER_SCENARIOS } from './failover-scenarios.ts';
import { LINK_SCENARIOS } from './link-scenarios.ts';
import { MEMBERSHIP_SCENARIOS } from './membership-scenarios.ts';
import { QUEUE_SCENARIOS } from './queue-scenarios.ts';
import { RAFT_SCENARIOS } from './raft-scenarios.ts';
import { REQUEST_SCENARIOS } from './request-scenarios.ts';

for (const [title, run] of Object.entries({
  ...RAFT_SCENARIOS,
  ...LINK_SCENARIOS,
  ...FAILOVER_SCENARIOS,
  ...MEMBERSHIP_SCENARIOS,
  ...REQUEST_SCENARIOS,
  ...DATABASE_SCENARIOS,
  ...QUEUE_SCENARIOS,
})) {
  test.serial(title, (t) => t.notThrowsAsync(run(1)));
}
