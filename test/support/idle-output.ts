import { votersOnly } from '../../lib/raft/membership/quorum.ts';
import type { Output } from '../../lib/raft/output.ts';
import type { RaftSettings } from '../../lib/raft/settings.ts';
import { createState } from '../../lib/raft/state/init.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import { step } from '../../lib/raft/step.ts';

const SETTINGS: RaftSettings = {
  heartbeatMs: 50,
  electionMsMin: 300,
  electionMsMax: 600,
  leaseMs: 250,
  diskStallMs: 5000,
  inflightMessagesMax: 64,
  inflightBytesMax: 1 << 22,
  messageBytesMax: 1 << 20,
  windowBytesMax: 1 << 26,
  releasesEntries: true,
  uncommittedBytesMax: 1 << 26,
  keepEntries: 100,
};

/** Returns the output of a turn without inputs on node 1, with the given status fields. */
export function idleOutput(status: Partial<RaftStatus> = {}): Output {
  const configurations = [{ index: 0, configuration: votersOnly([1, 2, 3]) }];
  const state = createState({ id: 1, configurations, settings: SETTINGS, seed: 7 });
  const output = step(state, { now: 0, inputs: [] });
  return { ...output, status: { ...output.status, ...status } };
}
