import test from 'ava';
import { runLength } from '../../support/run-length.ts';
import { runRandomSteps } from './run.ts';

const SEEDS = runLength(20, 100);

test('the Raft core stays safe under random inputs, and converges afterwards', (t) => {
  const reached = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const violation = runRandomSteps(seed, ({ state }, inputs) => {
      for (const { kind } of inputs) reached.add(kind);
      if (state.capacity.held.length > 0) reached.add('held entries');
      if (state.configuration.outgoing.length > 0) reached.add('joint configuration');
    });
    t.is(violation, null, `seed ${seed}`);
  }
  for (const name of ['EntriesLoaded', 'SnapshotReceived', 'held entries', 'joint configuration'])
    t.true(reached.has(name), `no run had ${name}`);
});
