import { rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Fault, pickNode, withNodes } from '../context.ts';
import { MEMBERS_FILE } from '../ledger.ts';
import type { Target } from '../target.ts';

export const MEMBERSHIP_WARNINGS: readonly string[] = [
  'join.refused',
  'join.waiting',
  'removed',
  // A learner may fail to catch up over a cut link.
  'raft.notice',
  // A node that has missed a change rejects the messages of the new member.
  'beat.refused',
  'mail.refused',
];

/** Edits the option `members` for the next start of each embedded node, as the manual advises. */
export async function listMembers(
  { cluster: { nodes } }: Target,
  ids: readonly number[],
): Promise<void> {
  const path = join(dirname(nodes.configFile), MEMBERS_FILE);
  await writeFile(`${path}.new`, JSON.stringify(ids.map((id) => nodes.address(id))));
  await rename(`${path}.new`, path);
}

function replace(name: string, cluster: 'kv' | 'machine'): Fault {
  return {
    name,
    lane: 'members',
    // A node that starts with the new list is right to warn until the old node is removed.
    warnings: [...MEMBERSHIP_WARNINGS, 'members.unlisted'],
    async inject({ [cluster]: target }, random) {
      const [old, spare] = [await pickNode(target, random), target.cluster.spare];
      return withNodes(target, [old, spare], async () => {
        const staying = target.cluster.members.filter((id) => id !== old);
        if (cluster === 'machine') await listMembers(target, [...staying, spare]);
        await target.cluster.add(spare);
        await target.cluster.remove(old);
        return `added ${cluster} node ${spare}, and removed node ${old}`;
      });
    },
  };
}

export const faults: readonly Fault[] = [
  replace('replacement', 'kv'),
  replace('replacement of an embedded node', 'machine'),
  {
    name: 'lost disk',
    lane: 'members',
    warnings: MEMBERSHIP_WARNINGS,
    async inject({ kv }, random) {
      const id = await pickNode(kv, random);
      return withNodes(kv, [id], async () => {
        await kv.cluster.nodes.kill(id);
        await kv.cluster.remove(id);
        await kv.cluster.add(id);
        return `killed and removed kv node ${id}, and added it again without its data`;
      });
    },
  },
  {
    name: 'leader kill in a joint configuration',
    lane: 'members',
    warnings: MEMBERSHIP_WARNINGS,
    async inject({ kv }) {
      const { cluster } = kv;
      const { spare } = cluster;
      return withNodes(kv, [spare], async () => {
        // The leader appends the configuration, so it is the first to log it. The new node also logs
        // the older configurations that it replays, and may need its whole time limit to catch up.
        const joint = cluster.nextEntry((id, { event, outgoing }) => {
          const isJoint = event === 'members' && Array.isArray(outgoing) && outgoing.length > 0;
          return isJoint && id !== spare;
        }, cluster.recoveryTimeoutMs);
        const killLeader = async (): Promise<string | null> => {
          const id = Number((await joint)?.['node'] ?? spare);
          return withNodes(kv, [id], async () => {
            await cluster.restart(id, 'SIGKILL');
            return `killed kv node ${id} during the promotion of node ${spare}, which then left`;
          });
        };
        const [, outcome] = await Promise.all([cluster.add(spare), killLeader()]);
        await cluster.remove(spare);
        return outcome;
      });
    },
  },
];
