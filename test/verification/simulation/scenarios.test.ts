import test from 'ava';
import { DATABASE_SCENARIOS } from '../../../lib/scenarios/scripted/database.ts';
import { FAILOVER_SCENARIOS } from '../../../lib/scenarios/scripted/failover.ts';
import { LINK_SCENARIOS } from '../../../lib/scenarios/scripted/link.ts';
import { MEMBERSHIP_SCENARIOS } from '../../../lib/scenarios/scripted/membership.ts';
import { QUEUE_SCENARIOS } from '../../../lib/scenarios/scripted/queue.ts';
import { QUORUM_READ_SCENARIOS } from '../../../lib/scenarios/scripted/quorum-read.ts';
import { RAFT_SCENARIOS } from '../../../lib/scenarios/scripted/raft.ts';
import { REQUEST_SCENARIOS } from '../../../lib/scenarios/scripted/request.ts';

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
