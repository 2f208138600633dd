import test from 'ava';
import { buildElectionDiagram } from '../../../lib/dashboard/election-diagram.ts';
import { DashboardModel } from '../../../lib/dashboard/model.ts';
import { buildTimeline } from '../../../lib/dashboard/timeline.ts';
import type {
  LogEvent,
  NodeReport,
  TracedMessage,
} from '../../../lib/protocol/dashboard-events.ts';

/**
 * Node 1 is killed as the leader of term 3. Node 2 wins term 4 with the vote of node 3, whose clock
 * is 5 s ahead.
 */
const AHEAD = 5000;
const EVENTS: Readonly<Record<number, { happenings: LogEvent[]; letters: TracedMessage[] }>> = {
  2: {
    happenings: [
      [1, 1000, 'info', 'leader', { leader: 1, term: 3 }],
      [2, 9010, 'warn', 'peer.down', { peer: 1 }],
      [3, 9350, 'warn', 'leader.lost', { former: 1, term: 3, why: 'gone' }],
      [4, 9400, 'info', 'role', { role: 'leader', term: 4, last: 7 }],
    ],
    letters: [
      [9000, 'from', 1, 'Heartbeat', 3, 70],
      [9360, 'to', 1, 'RequestVote', 4, 0],
      [9360, 'to', 3, 'RequestVote', 4, 0],
      [9380, 'from', 3, 'RequestVoteReply', 4, 1],
    ],
  },
  3: {
    happenings: [[1, 9405 + AHEAD, 'info', 'leader', { leader: 2, term: 4 }]],
    letters: [
      [9368 + AHEAD, 'from', 2, 'RequestVote', 4, 0],
      [9372 + AHEAD, 'to', 2, 'RequestVoteReply', 4, 1],
    ],
  },
};

function model(): DashboardModel {
  const dashboard = new DashboardModel();
  const members = { index: 1, voters: [1, 2, 3], outgoing: [], learners: [] };
  for (const [id, news] of Object.entries(EVENTS)) {
    dashboard.handleMessage({ node: Number(id), news }, 0);
    dashboard.handleMessage({ node: Number(id), report: { members } as unknown as NodeReport }, 0);
  }
  return dashboard;
}

test('the timeline merges the events of several nodes into leaderships and outages', (t) => {
  const { leaderships, outages, items } = buildTimeline(model());
  t.like(leaderships[0], { node: 1, term: 3, from: 1000, until: 9000 });
  t.regex(leaderships[0]?.endReason ?? '', /all connections to it closed/);
  t.like(leaderships[1], { node: 2, term: 4, from: 9400, until: null, gapMs: 400 });
  t.deepEqual(outages, [{ node: 1, from: 9010, until: null }]);
  t.deepEqual(
    items.map(({ text }) => text.replace(/:.*/, '')),
    [
      'Node 2 became leader in term 4 after 400ms without a leader',
      'Node 1 is unreachable',
      'Node 1 lost leadership after 8s',
      'Node 1 became leader in term 3',
    ],
  );
});

test('a leadership does not end at the last heartbeat that a node saw before it was down', (t) => {
  const dashboard = new DashboardModel();
  const first: LogEvent[] = [
    [1, 1000, 'info', 'role', { role: 'leader', term: 3 }],
    [2, 8000, 'warn', 'leader.left', { term: 3, why: 'gone' }],
  ];
  const second: LogEvent[] = [
    [1, 20_000, 'info', 'node.start', {}],
    [2, 21_000, 'info', 'role', { role: 'leader', term: 4 }],
  ];
  const letters: TracedMessage[] = [[1100, 'from', 1, 'Heartbeat', 3, 1]];
  dashboard.handleMessage({ node: 1, news: { happenings: first, letters: [] } }, 0);
  dashboard.handleMessage({ node: 2, news: { happenings: second, letters } }, 0);
  t.like(buildTimeline(dashboard).leaderships[0], { from: 1000, until: 8000 });
});

test('the timeline gives no cause or duration of a leadership whose end no node has logged', (t) => {
  const dashboard = new DashboardModel();
  const happenings: LogEvent[] = [
    [1, 1000, 'info', 'leader', { leader: 1, term: 3 }],
    [2, 9000, 'info', 'leader', { leader: 3, term: 4 }],
  ];
  dashboard.handleMessage({ node: 2, news: { happenings, letters: [] } }, 0);
  const { leaderships, items } = buildTimeline(dashboard);
  t.is(leaderships[0]?.endReason, null);
  t.like(
    items.find(({ kind }) => kind === 'warning'),
    { text: 'Node 1 had lost leadership by this time; the cause is not known' },
  );
});

test('the election diagram corrects clock offsets and includes undelivered messages', (t) => {
  const dashboard = model();
  const { leaderships } = buildTimeline(dashboard);
  const [previous = null, leadership] = leaderships;
  t.truthy(leadership);
  if (!leadership) return;
  const { arrows } = buildElectionDiagram(dashboard, leadership, previous);
  const summary = arrows.map(({ from, to, kind, sentAt, receivedAt }) => [
    from,
    to,
    kind,
    sentAt,
    receivedAt,
  ]);
  t.deepEqual(summary, [
    [1, 2, 'Heartbeat', null, 9000],
    [2, 1, 'RequestVote', 9360, null],
    [2, 3, 'RequestVote', 9360, 9368],
    [3, 2, 'RequestVoteReply', 9372, 9380],
  ]);
});
