import assert from 'node:assert/strict';
import { removeDirectory } from '../../../support/temporary.ts';
import { untilChanged, untilPinned } from '../../members.ts';
import type { LogEntry } from '../checks/logs.ts';
import { type Fault, pickNode } from '../context.ts';
import type { Hosts } from '../hosts/hosts.ts';
import { MEMBERSHIP_WARNINGS } from './members.ts';

/** A timeout that only a hang exceeds. */
const LOG_TIMEOUT_MS = 60_000;
/** The errors that the library and the host log when a node fails. */
const FAILURE_EVENTS: readonly string[] = ['fatal', 'host.failed'];

/**
 * Defines a fault that ends once the host works again.
 *
 * @param expected the log events that this host may have as warnings or errors until then.
 */
function hostFault(
  name: string,
  expected: readonly string[],
  strike: (hosts: Hosts, id: number) => Promise<void>,
): Fault {
  return {
    name,
    lane: 'hosts',
    warnings: ['database.note', ...MEMBERSHIP_WARNINGS],
    async inject({ hosts }, random) {
      assert.ok(hosts, 'the faults of the hosts need a build that supports them');
      const id = await pickNode(hosts, random);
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

async function nextEvent({ cluster }: Hosts, id: number, event: string): Promise<LogEntry> {
  const isMatch = (from: number, entry: LogEntry): boolean => from === id && entry.event === event;
  const entry = await cluster.nextEntry(isMatch, LOG_TIMEOUT_MS);
  assert.ok(entry, `host ${id} did not log ${event} within ${LOG_TIMEOUT_MS} ms`);
  return entry;
}

export const faults: readonly Fault[] = [
  hostFault('kill of a host', [], ({ cluster }, id) => cluster.restart(id, 'SIGKILL')),
  hostFault('graceful restart of a host', [], ({ cluster }, id) => cluster.restart(id, 'SIGTERM')),
  hostFault('kill of the node of a host', FAILURE_EVENTS, async (hosts, id) => {
    const hostPid = hosts.cluster.nodes.pid(id);
    const nodePid = hosts.children.childOf(hostPid);
    assert.ok(nodePid !== null, `host ${id} is ready, but has no node process`);
    hosts.children.kill(nodePid);
    const { reason } = await nextEvent(hosts, id, 'host.failed');
    assert.match(String(reason), /was killed with SIGKILL/);
    await hosts.waitUntilReady(id);
    assert.ok(hosts.cluster.nodes.pid(id) === hostPid, `host ${id} ended with its node`);
  }),
  hostFault('overlapping restart of a host', ['start.waiting'], async (hosts, id) => {
    const stopPrevious = hosts.cluster.nodes.bootSuccessor(id);
    try {
      await nextEvent(hosts, id, 'start.waiting');
    } finally {
      await stopPrevious('SIGTERM');
    }
  }),
  hostFault('lost volume of a host', FAILURE_EVENTS, async (hosts, id) => {
    const { cluster } = hosts;
    // The cluster can recognize an empty directory only after it has recorded the previous one.
    await untilPinned(cluster.client, id);
    await cluster.nodes.kill(id);
    removeDirectory(cluster.nodes.dataOf(id));
    cluster.start(id);
    const { error, reason } = await nextEvent(hosts, id, 'host.failed');
    assert.ok(error === 'IdentityError', `host ${id} failed with ${error}: ${reason}`);
    await untilChanged(() => cluster.client.removeMember(id));
    await hosts.waitUntilReady(id);
    await cluster.waitForMembers();
  }),
];
