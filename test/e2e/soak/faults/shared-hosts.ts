import assert from 'node:assert/strict';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { eventually } from '../../../support/wait.ts';
import type { LogEntry } from '../checks/logs.ts';
import type { Fault } from '../context.ts';
import type { Hosts } from '../hosts/hosts.ts';
import { FAILURE_EVENTS, HOST_WARNINGS, nextEvent } from './hosts.ts';

type Strike = (hosts: Hosts, id: number, random: Prng) => Promise<void>;

/** Defines a fault of a host whose processes share a node. It ends once all of them work again. */
function sharedFault(name: string, strike: Strike): Fault {
  return {
    name,
    lane: 'hosts',
    needsSharedNodes: true,
    warnings: HOST_WARNINGS,
    async inject({ hosts }, random) {
      assert.ok(hosts, 'the faults of the hosts need a build that supports them');
      const id = random.pick(hosts.sharedIds);
      await hosts.waitUntilReady(id);
      const first = await hosts.findHolder(id);
      try {
        await strike(hosts, id, random);
      } finally {
        hosts.cluster.overrides.delete(id);
        hosts.start(id);
      }
      await hosts.waitUntilReady(id);
      return `host ${id}, whose node ran under pid ${first}, and now ${await hosts.findHolder(id)}`;
    },
  };
}

/** Waits until each process has a reply to a write that it began after this call. */
async function waitForWrites(hosts: Hosts, pids: readonly number[]): Promise<void> {
  const since = Date.now();
  const haveWritten = (): boolean => pids.every((pid) => hosts.hasWrittenSince(pid, since));
  await eventually(haveWritten, `not every process of ${pids} could write`);
}

/** Ends one process. The others must continue by themselves, with a new node only if it ran theirs. */
async function endProcess(
  hosts: Hosts,
  id: number,
  pid: number,
  signal: NodeJS.Signals,
): Promise<void> {
  const holder = await hosts.findHolder(id);
  const survivors = hosts.cluster.nodes.pids(id).filter((other) => other !== pid);
  await hosts.cluster.nodes.signalProcess(pid, signal);
  if (pid === holder) {
    const hasTakenOver = async (): Promise<boolean> =>
      survivors.includes(await hosts.findHolder(id));
    await eventually(hasTakenOver, `no process of host ${id} took over from ${pid}`);
    hosts.counts.takeovers += 1;
  }
  await waitForWrites(hosts, survivors);
  if (pid !== holder) assert.equal(await hosts.findHolder(id), holder, 'the node was restarted');
}

const killNode: Strike = async (hosts, id) => {
  const { cluster, children } = hosts;
  const [holder, pids] = [await hosts.findHolder(id), cluster.nodes.pids(id)];
  const failed: unknown[] = [];
  const onEntry = (from: number, { event, pid }: LogEntry): void => {
    if (from === id && event === 'host.failed') failed.push(pid);
  };
  cluster.overrides.set(id, { flags: [], expectedErrors: new Set(FAILURE_EVENTS) });
  cluster.log.on('entry', onEntry);
  try {
    children.kill(children.childOf(holder) as number);
    const { reason } = await nextEvent(hosts, id, 'host.failed');
    assert.match(String(reason), /was killed with SIGKILL/);
    await waitForWrites(hosts, pids);
  } finally {
    cluster.log.off('entry', onEntry);
  }
  assert.deepEqual(failed, [holder], 'only the process that ran the node may report its failure');
  if ((await hosts.findHolder(id)) !== holder) hosts.counts.takeovers += 1;
};

export const faults: readonly Fault[] = [
  sharedFault('kill of the holder of a shared node', async (hosts, id) => {
    await endProcess(hosts, id, await hosts.findHolder(id), 'SIGKILL');
  }),
  sharedFault('kill of a sharer of a node', async (hosts, id, random) => {
    const holder = await hosts.findHolder(id);
    const sharers = hosts.cluster.nodes.pids(id).filter((pid) => pid !== holder);
    await endProcess(hosts, id, random.pick(sharers), 'SIGKILL');
  }),
  sharedFault('kill of a shared node', killNode),
  sharedFault('reload of the processes of a shared node', async (hosts, id) => {
    for (const pid of hosts.cluster.nodes.pids(id)) {
      hosts.addProcess(id);
      await hosts.waitUntilReady(id);
      await endProcess(hosts, id, pid, 'SIGTERM');
    }
  }),
];
