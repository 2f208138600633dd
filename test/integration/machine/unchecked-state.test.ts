import test from 'ava';
import { MachineAdapter } from '../../../lib/machine/adapter.ts';
import { checkDefinition } from '../../../lib/machine/definition.ts';
import { openLocalFiles } from '../../../lib/machine/local-files.ts';
import { TRUST } from '../../../lib/machine/reports.ts';
import { Snapshotter, takeFinalSnapshot } from '../../../lib/server/snapshots/snapshotter.ts';
import { createLogger, SILENT } from '../../../lib/util/logger.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { apply } from '../../unit/kv/state-machine-fixture.ts';

/** Starts one of two nodes, and applies `calls` commands that each add `step`. */
async function start(directory: string, calls: number, step = 1): Promise<MachineAdapter> {
  const commands = { add: (state: { sum: number }) => (state.sum += step) };
  const machine = checkDefinition({ name: 'm', initial: () => ({ sum: 0 }), commands });
  const adapter = new MachineAdapter(machine, {
    logger: SILENT,
    sessionsMax: 1,
    commonVersion: () => 1,
  });
  adapter.checks.files = await openLocalFiles(directory, 100, SILENT);
  adapter.deployment.connect({
    now: () => 0,
    list: () => new Map([[2, null]]),
    requestReports: () => {},
  } as never);
  apply(adapter, { op: 'machine.enable', machine: 'm', version: 1, ...adapter.initialArguments });
  for (let i = 0; i < calls; i += 1) apply(adapter, { op: 'call', machine: 'm', name: 'add' });
  return adapter;
}

/** Asks for a regular and a final snapshot, and returns what became of each. */
async function trySnapshots(stateMachine: MachineAdapter): Promise<string> {
  const outcomes: unknown[] = [];
  const create = async (): Promise<null> => {
    outcomes.push('stored');
    return null;
  };
  const context = {
    stateMachine,
    clock: manualClock(0),
    store: { create },
    snapshots: { store: { create } },
    onEvent: ({ reason }: { reason: string }) => outcomes.push(reason),
    logger: createLogger((_level, _event, { reason }) => outcomes.push(reason)),
  };
  await new Snapshotter(context as never).take();
  await takeFinalSnapshot(context as never, {} as never);
  return outcomes.join(', ');
}

test('a restarted node stores nothing that it has computed until it has been compared', async (t) => {
  const directory = temporaryDirectory(t);
  await (await start(directory, 0)).close();
  const changed = await start(directory, 1, 5);
  t.regex(await trySnapshots(changed), /not compared.*not compared/);
  await changed.close();

  const previous = await start(directory, 1);
  previous.checks.trust = TRUST.serving;
  t.is(await trySnapshots(previous), 'stored, stored');
  await previous.close();
});

test('a node that stops during its replay says that it took no snapshot', async (t) => {
  const directory = temporaryDirectory(t);
  await (await start(directory, 2)).close();
  const replaying = await start(directory, 1);
  t.regex(await trySnapshots(replaying), /only up to entry 2, so .* run a majority/);
  await replaying.close();
});

test('a restarted node remembers the peers that differed while it served', async (t) => {
  const directory = temporaryDirectory(t);
  const node = await start(directory, 1);
  const same = node.digests.recent;
  const other = same.map((digest) => ({ ...digest, sum: digest.sum + 1 }));
  node.digests.compare(4, other);
  node.checks.trust = TRUST.serving;
  for (const peer of [2, 3]) node.digests.compare(peer, other);
  node.digests.compare(2, same);
  await node.close();
  const restarted = await start(directory, 1);
  t.deepEqual(restarted.checks.files?.differingPeers.beforeStart, [3]);
  await restarted.close();
});
