/** The rolling upgrade of an embedded machine, for `npm run upgrade -- --machine`. */
import assert from 'node:assert/strict';
import { fileURLToPath } from 'node:url';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import { eventually } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Harness } from '../harness.ts';
import { Load } from '../load.ts';
import { Requests } from '../requests.ts';
import { start as startWorkload } from '../workloads/machine.ts';

/** The `raftmq` command of a build, and the Node.js that runs it. */
export type Runtime = { readonly binary: string; readonly execPath: string };

const LEDGER_NODE = fileURLToPath(new URL('../programs/ledger-node.js', import.meta.url));
const NEWER: Runtime = {
  binary: fileURLToPath(new URL('../../../../lib/cli/main.js', import.meta.url)),
  execPath: process.execPath,
};
/** Each step waits for this many commands, which is enough for the nodes to compare their states. */
const COMMANDS_PER_STEP = 1500;

/**
 * Upgrades each node under load. After a kill, one build replays the log of the other and checks the
 * results. A node that differs logs an error or exits, which the harness reports.
 */
export async function upgradeMachine(harness: Harness, older: Runtime): Promise<void> {
  const { report } = harness;
  const cluster = await harness.createCluster({ name: 'machine', nodes: 3, binary: LEDGER_NODE });
  const boot = (id: number, { binary, execPath }: Runtime): void => {
    cluster.nodes.setBinary(id, LEDGER_NODE, execPath);
    cluster.nodes.boot(id, '--binary', binary);
  };
  for (const id of cluster.members) boot(id, older);
  await cluster.startAll();
  const [load, requests] = [new Load(report), new Requests()];
  const machine = { cluster, requests, claimed: new Set<number>() };
  const audit = await startWorkload({ machine, load }, derivePrng(1, 'upgrade'));
  load.every('machine', 500, () =>
    cluster.client.request('call', { machine: 'ledger', name: 'miscalculate' }),
  );
  const waitForCommands = async (): Promise<void> => {
    const expected = requests.rev + COMMANDS_PER_STEP;
    await eventually(() => requests.rev >= expected, 'the machine did not run further commands');
  };
  const restart = async (label: string, id: number, signal: NodeJS.Signals, runtime: Runtime) => {
    await cluster.nodes.signal(id, signal);
    boot(id, runtime);
    await cluster.startAll();
    await retryUntilDone(() => cluster.client.transfer(id));
    await waitForCommands();
    report.printFields(`machine ${label}`, { node: id, signal, commands: requests.rev });
  };
  await waitForCommands();
  await restart('upgraded', 1, 'SIGKILL', NEWER);
  await restart('rolled back', 1, 'SIGKILL', older);
  await restart('upgraded again', 1, 'SIGTERM', NEWER);
  await restart('upgraded', 2, 'SIGKILL', NEWER);
  await restart('upgraded', 3, 'SIGTERM', NEWER);
  await load.hold(async () => {
    await audit();
    for (const id of cluster.members)
      assert.deepEqual((await cluster.status(id))?.differing ?? [], [], `node ${id} differs`);
  });
  report.printFields('machine', { completed: requests.completed, failed: requests.failed });
}
