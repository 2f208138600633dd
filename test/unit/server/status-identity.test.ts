import test from 'ava';
import { from, lastValueFrom, toArray } from 'rxjs';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { createState } from '../../../lib/raft/state/init.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import {
  createConfigurationsCounter,
  createStatusRestorer,
} from '../../../lib/server/worker/messages.ts';
import { deriveStatusChanges } from '../../../streams/changes.ts';
import { SETTINGS } from '../raft/builders.ts';
import { member } from '../streams/node-fixture.ts';

function createStatus(ids: readonly number[]): RaftStatus {
  const configurations = [{ index: 0, configuration: bootstrapConfiguration(ids.map(member)) }];
  return createState({ id: 1, configurations, settings: SETTINGS, seed: 7, now: 0 }).status;
}

test('statuses from another thread are changes only if the membership has changed', async (t) => {
  const [three, four] = [createStatus([1, 2, 3]), createStatus([1, 2, 3, 4])];
  const [count, restore] = [createConfigurationsCounter(), createStatusRestorer()];
  const outputs = [three, three, three, four, four, three].map((base, last) => {
    const status = { ...base, last };
    return { status: restore(structuredClone(status), count(status)) };
  });
  const changes = await lastValueFrom(deriveStatusChanges(from(outputs)).change$.pipe(toArray()));
  t.deepEqual(
    changes.map(({ status }) => `${status.last}: ${status.configuration.members.length}`),
    ['0: 3', '3: 4', '5: 3'],
  );
});
