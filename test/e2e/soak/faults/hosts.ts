import assert from 'node:assert/strict';
import { removeDirectory } from '../../../support/temporary.ts';
import { untilChanged, untilPinned } from '../../support/members.ts';
import type { LogEntry } from '../checks/logs.ts';
import { type Fault, pickNode } from '../context.ts';
import type { Hosts } from '../hosts/hosts.ts';
import { MEMBERSHIP_WARNINGS } from './members.ts';

/** A timeout that only a hang exceeds. */
const LOG_TIMEOUT_MS = 60_000;
/** What the library and the host log when a node fails, which may leave the host's leases behind. */
export const FAILURE_EVENTS: readonly string[] = ['fatal', 'host.failed', 'stop.unreleased'];
export const HOST_WARNINGS: readonly string[] = [
  'database.note',
  'members.absent',
  'start.waiting',
  ...MEMBERSHIP_WARNINGS,
];

/**
 * Defines a fault that ends once the host works again.
 *
 * @param expected the log events that this host may have as warnings or errors until then.
 * @param isForOneProcess leaves out the hosts that share their node.
 */
function hostFault(
  name: string,
  expected: readonly string[],
  strike: (hosts: Hosts, id: number) => Promise<void>,
  { isForOneProcess = false } = {},
): Fault {
  return {
    name,
    lane: 'hosts',
    warnings: HOST_WARNINGS,
    async inject({ hosts }, random) {
      assert.ok(hosts, 'the faults of the hosts need a build that supports them');
      const unshared = hosts.cluster.members.filter((id) => !hosts.sharedIds.includes(id));
      const id = isForOneProcess ? random.pick(unshared) : await pickNode(hosts, random);
      await hosts.waitUntilReady(id);
      hosts.cluster.overrides.set(id, { flags: [], expectedErrors: new Set(expected) });
      try {
        await strike(hosts, id);
        await hosts.waitUntilReady(id);
      } finally {
        hosts.cluster.overrides.delete(id);
      }
      return `host ${id}`;
    },
  };
}

export async function nextEvent({ cluster }: Hosts, id: number, event: string): Promise<LogEntry> {
  const isMatch = (from: number, entry: LogEntry): boolean => from === id && entry.event === event;
  const entry = await cluster.nextEntry(isMatch, LOG_TIMEOUT_MS);
  assert.ok(entry, `host ${id} did not log ${event} within ${LOG_TIMEOUT_MS} ms`);
  return entry;
}

async function restart(hosts: Hosts, id: number, signal: NodeJS.Signals): Promise<void> {
  await hosts.stop(id, signal);
  hosts.start(id);
}

async function killNode(hosts: Hosts, id: number): Promise<void> {
  const hostPid = hosts.cluster.nodes.pid(id);
  const nodePid = hosts.children.childOf(hostPid);
  assert.ok(nodePid !== null, `host ${id} is ready, but has no node process`);
  hosts.children.kill(nodePid);
  const { reason } = await nextEvent(hosts, id, 'host.failed');
  assert.match(String(reason), /was killed with SIGKILL/);
  await hosts.waitUntilReady(id);
  assert.ok(hosts.cluster.nodes.pid(id) === hostPid, `host ${id} ended with its node`);
}

async function overlap(hosts: Hosts, id: number): Promise<void> {
  const stopPrevious = hosts.cluster.nodes.bootSuccessor(id);
  try {
    await nextEvent(hosts, id, 'start.waiting');
  } finally {
    await stopPrevious('SIGTERM');
  }
}

export const faults: readonly Fault[] = [
  hostFault('kill of a host', [], (hosts, id) => restart(hosts, id, 'SIGKILL')),
  hostFault('graceful restart of a host', [], (hosts, id) => restart(hosts, id, 'SIGTERM')),
  hostFault('kill of the node of a host', FAILURE_EVENTS, killNode, { isForOneProcess: true }),
  hostFault('overlapping restart of a host', ['start.waiting'], overlap, { isForOneProcess: true }),
  hostFault('lost volume of a host', FAILURE_EVENTS, async (hosts, id) => {
    const { cluster } = hosts;
    // The cluster can recognize an empty directory only after it has recorded the previous one.
    await untilPinned(cluster.client, id);
    await hosts.stop(id, 'SIGKILL');
    removeDirectory(cluster.nodes.dataOf(id));
    hosts.start(id);
    const { error, reason } = await nextEvent(hosts, id, 'host.failed');
    assert.ok(error === 'IdentityError', `host ${id} failed with ${error}: ${reason}`);
    await untilChanged(() => cluster.client.removeMember(id));
    // The node replays the whole log, like any new member.
    await hosts.waitUntilReady(id, cluster.recoveryTimeoutMs);
    await cluster.waitForMembers();
  }),
];
