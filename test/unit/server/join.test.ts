import test from 'ava';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { becomeMember, type JoinContext } from '../../../lib/server/peers/join.ts';
import { createLogger, SILENT } from '../../../lib/util/logger.ts';
import type { RunningNode } from '../../../streams/run-node.ts';
import { endpointsOf, member } from './handshake-fixture.ts';

const ADDED_AT = 90;

function statusAt(last: number, role: 'voter' | 'learner') {
  const [voters, learners] = role === 'voter' ? [[1, 2], []] : [[1], [2]];
  return { last, configuration: { voters, outgoing: [], learners, promoting: learners } };
}

test('a joiner does not report the promotion of a previous node with its ID', async (t) => {
  const statuses = [statusAt(40, 'voter'), statusAt(ADDED_AT, 'learner'), statusAt(95, 'voter')];
  let status = statusAt(0, 'learner');
  const client = {
    members: async () => ({ members: [{ id: 1 }], index: 60 }),
    addMember: async () => ({ index: ADDED_AT }),
    status: async () => {
      status = statuses.shift() ?? status;
      return { commit: 0, clusterVersion: 6 };
    },
  };
  const lines: string[] = [];
  const logger = createLogger((_level, event) => lines.push(`${event} at ${status.last}`));
  const node = { closed: new Promise(() => {}), isJoining: true, status: () => status };
  await becomeMember({ id: 2, client, logger, config: {} } as never, node as never);
  t.deepEqual(lines, ['join.asking at 0', 'join.added at 90', 'join.promoted at 95']);
});

/** Joins node 2 to a cluster that has recorded it at the endpoints of node `recordedAt`. */
async function join(recordedAt: number): Promise<readonly unknown[]> {
  const calls: unknown[] = [];
  const client = {
    members: async () => ({
      members: [{ role: 'learner', ...member(2), ...endpointsOf(recordedAt) }],
      index: 1,
    }),
    updateMember: async (node: unknown) => calls.push(node),
    status: async () => ({ commit: 1 }),
  };
  const logger = {
    ...SILENT,
    warn: (event: string, fields?: object) => calls.push([event, fields]),
  };
  const node = {
    closed: new Promise<void>(() => {}),
    isJoining: true,
    endpoints: { id: 2, ...endpointsOf(2) },
    incarnation: 22,
    status: () => ({ last: 1, configuration: bootstrapConfiguration([member(1), member(2)]) }),
  };
  const joinContext = { id: 2, client, logger } as unknown as JoinContext;
  await becomeMember(joinContext, node as unknown as RunningNode);
  return calls;
}

test('a node that was added with a mistyped address corrects it when it joins', async (t) => {
  const [was, is] = [8, 2].map((id) => Object.values(endpointsOf(id)).join(' '));
  t.deepEqual(await join(8), [
    { id: 2, ...endpointsOf(2), incarnation: 22 },
    ['join.moved', { was, is }],
  ]);
  t.deepEqual(await join(2), []);
});
