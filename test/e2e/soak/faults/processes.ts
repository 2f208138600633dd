import { setTimeout as sleep } from 'node:timers/promises';
import { type Fault, pickNode, pickTarget, withNodes } from '../context.ts';
import type { Target } from '../target.ts';

/** Runs `task` on a node that no other fault is working on, and describes it. */
function strike(target: Target, id: number, task: () => Promise<void>): Promise<string | null> {
  return withNodes(target, [id], async () => {
    await task();
    return `${target.cluster.name} node ${id}`;
  });
}

function restart(name: string, signal: NodeJS.Signals, cluster: 'kv' | 'machine'): Fault {
  return {
    name,
    lane: 'processes',
    // The kill may interrupt an install, which leaves the database to be rebuilt, or a handler.
    warnings: ['database.note', 'handler.interrupted'],
    async inject({ [cluster]: target }, random) {
      const id = await pickNode(target, random);
      return strike(target, id, () => target.cluster.restart(id, signal, random.between(0, 3000)));
    },
  };
}

export const faults: readonly Fault[] = [
  restart('kill', 'SIGKILL', 'kv'),
  restart('graceful restart', 'SIGTERM', 'kv'),
  restart('kill of an embedded node', 'SIGKILL', 'machine'),
  restart('graceful restart of an embedded node', 'SIGTERM', 'machine'),
  {
    name: 'pause',
    lane: 'processes',
    async inject(soak, random) {
      const target = pickTarget(soak, random);
      const id = await pickNode(target, random);
      return strike(target, id, async () => {
        await target.cluster.nodes.signal(id, 'SIGSTOP');
        await sleep(random.between(200, 3000));
        await target.cluster.nodes.signal(id, 'SIGCONT');
      });
    },
  },
  {
    name: 'kill of a leader and of its successor',
    lane: 'processes',
    async inject({ kv }) {
      const { cluster } = kv;
      const leader = await cluster.leader();
      return withNodes(kv, [leader], async () => {
        const elected = cluster.nextEntry((_, { role }) => role === 'leader', 3000);
        const restarted = cluster.restart(leader, 'SIGKILL', 500);
        const killSuccessor = async (): Promise<string | null> => {
          const id = Number((await elected)?.['node'] ?? leader);
          return strike(kv, id, () => cluster.restart(id, 'SIGKILL'));
        };
        const [, successor] = await Promise.all([restarted, killSuccessor()]);
        return successor && `kv node ${leader}, and ${successor} as soon as it was elected`;
      });
    },
  },
];
