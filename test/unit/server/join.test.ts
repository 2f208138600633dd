import test from 'ava';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { becomeMember, type JoinContext } from '../../../lib/server/startup/join.ts';
import { createLogger, SILENT } from '../../../lib/util/logger.ts';
import type { RunningNode } from '../../../streams/startup/run-node.ts';
import { endpointsOf, member } from './handshake-fixture.ts';

const ADDED_AT = 90;
const newJoin = () => ({ id: 2, progress: { addedAt: Number.POSITIVE_INFINITY } });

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
  await becomeMember({ ...newJoin(), client, logger, config: {} } as never, node as never);
  t.deepEqual(lines, ['join.asking at 0', 'join.added at 90', 'join.promoted at 95']);
});

/** Joins node 2 to a cluster that has recorded it at the endpoints of node `recordedAt`. */
async function join(recordedAt: number): Promise<readonly unknown[]> {
  const calls: unknown[] = [];
  const client = {
    members: async () => ({
      members: [{ role: 'learner', ...member(2), ...endpointsOf(recordedAt) }],
      index: 1,
      committed: true,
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
  const joinContext = { ...newJoin(), client, logger } as unknown as JoinContext;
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

/** Joins node 2, whose own configuration is at entry 50, to a cluster that sends `replies` in turn. */
async function joinWithReplies(replies: object[]) {
  const calls: string[] = [];
  const client = {
    members: async () => replies.shift(),
    addMember: async () => {
      calls.push('member.add');
      return { index: ADDED_AT };
    },
    status: async () => ({ commit: 0 }),
  };
  const node = {
    closed: new Promise(() => {}),
    isJoining: true,
    endpoints: endpointsOf(2),
    incarnation: 22,
    status: () => ({ ...statusAt(95, 'voter'), configurationIndex: 50 }),
  };
  const logger = { ...SILENT, warn: (event: string) => calls.push(event) };
  await becomeMember({ ...newJoin(), client, logger, config: {} } as never, node as never);
  return calls;
}

const LISTED = { members: [member(1), member(2)], index: 60, committed: true };
const UNLISTED = { members: [member(1)], index: 50, committed: true };

test('a joiner asks again if the entry that added it is rolled back', async (t) => {
  const calls = await joinWithReplies([{ ...LISTED, committed: false }, UNLISTED]);
  t.deepEqual(calls, ['join.refused', 'member.add']);
});

test('a joiner does not repeat a pending change, which may add a permanent learner', async (t) => {
  t.deepEqual(await joinWithReplies([{ ...LISTED, committed: false }, LISTED]), ['join.refused']);
});

test('a removed node ignores a membership that predates its removal', async (t) => {
  const calls = await joinWithReplies([{ ...LISTED, index: 40 }, UNLISTED]);
  t.deepEqual(calls, ['join.refused', 'member.add']);
});

test('a joiner does not mistake a previous node with its ID for itself', async (t) => {
  const listedAs = (incarnation: number | null) => ({
    ...LISTED,
    members: [{ ...member(2), incarnation }],
  });
  t.deepEqual(await joinWithReplies([listedAs(21)]), ['member.add']);
  t.deepEqual(await joinWithReplies([listedAs(null)]), []);
});

/** Restarts node 2, which entry 50 of its log made a learner. Returns true if it asks to be added. */
async function asksAfterRestart(commit: number, listedAt: number[], reply: object) {
  let hasAsked = false;
  let status = statusAt(50, 'learner');
  const client = {
    members: async () => reply,
    addMember: async () => {
      hasAsked = true;
      return { index: ADDED_AT };
    },
    status: async () => {
      status = statusAt(95, 'voter');
      return { commit };
    },
  };
  const configurations = [
    { index: 40, configuration: UNLISTED },
    ...listedAt.map((index) => ({ index, configuration: LISTED })),
  ];
  const node = {
    closed: new Promise(() => {}),
    isJoining: false,
    endpoints: endpointsOf(2),
    status: () => ({ ...status, commit, configurations, configurationIndex: 50 }),
  };
  await becomeMember({ ...newJoin(), client, logger: SILENT, config: {} } as never, node as never);
  return hasAsked;
}

test('a restarted joiner asks again only if the entry that added it may have been discarded', async (t) => {
  t.true(await asksAfterRestart(45, [50], { ...UNLISTED, index: 40 }));
  t.true(await asksAfterRestart(45, [50], { ...UNLISTED, index: 60 }), 'another node was added');
  t.false(await asksAfterRestart(45, [50], LISTED), 'the entry has survived');
  t.false(await asksAfterRestart(50, [50], UNLISTED), 'the node was removed');
  t.false(await asksAfterRestart(45, [50, 51], UNLISTED), 'a later change proves the commit');
});
