import test from 'ava';
import { DATABASE_SCENARIOS } from '../../sim/scenarios/scripted/database.ts';
import { FAILOVER_SCENARIOS } from '../../sim/scenarios/scripted/failover.ts';
import { LINK_SCENARIOS } from '../../sim/scenarios/scripted/link.ts';
import { MEMBERSHIP_SCENARIOS } from '../../sim/scenarios/scripted/membership.ts';
import { QUEUE_SCENARIOS } from '../../sim/scenarios/scripted/queue.ts';
import { QUORUM_READ_SCENARIOS } from '../../sim/scenarios/scripted/quorum-read.ts';
import { RAFT_SCENARIOS } from '../../sim/scenarios/scripted/raft.ts';
import { REQUEST_SCENARIOS } from '../../sim/scenarios/scripted/request.ts';

for (const [title, run] of Object.entries({
  ...RAFT_SCENARIOS,
  ...LINK_SCENARIOS,
  ...FAILOVER_SCENARIOS,
  ...MEMBERSHIP_SCENARIOS,
  ...REQUEST_SCENARIOS,
  ...DATABASE_SCENARIOS,
  ...QUEUE_SCENARIOS,
  ...QUORUM_READ_SCENARIOS,
})) {
  test.serial(title, (t) => t.notThrowsAsync(run(1)));
}
