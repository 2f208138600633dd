import test from 'ava';
import {
  chooseNearNode,
  chooseNode,
  listNearestNodes,
  type NodeFacts,
} from '../../../lib/client/connections/node-choice.ts';
import { SERVING_CHECKS } from '../../../lib/client/connections/readiness.ts';
import { READINESS_CHECKS } from '../../../lib/server/health/condition.ts';

const NOW_MS = 1000;
const HEALTHY: Omit<NodeFacts, 'id'> = {
  up: true,
  clusterMatch: 'same',
  isRemoved: false,
  isUnresponsive: false,
  isRestarting: false,
  isReady: true,
  isHome: false,
  cooldownUntilMs: 0,
  term: 5,
  distanceMs: 1,
};
const HOME = { isHome: true };
const UNREADY = { isReady: false };
const DOWN = { up: false };
const FAR = { distanceMs: 80 };

/** The facts are those of the nodes 1 to 3, of which node 2 leads. The other columns are the choices. */
type Row = readonly [
  situation: string,
  facts: readonly Partial<NodeFacts>[],
  requests: number | null,
  channels: number | null,
  watches: readonly number[],
];

const ROWS: readonly Row[] = [
  ['all nodes are healthy', [{}, {}, {}], 2, 2, [1, 2, 3]],
  ['the leader is down', [{}, DOWN, {}], 1, 1, [1, 3]],
  ['the leader is silent', [{}, { isUnresponsive: true }, {}], 1, 1, [1, 3]],
  ['the leader was removed', [{}, { isRemoved: true }, {}], 1, 1, [1, 3]],
  ['the leader is not identified', [{}, { clusterMatch: null }, {}], 1, 1, [1, 3]],
  ['the leader is stopping', [{}, { isRestarting: true }, {}], 1, 1, [1, 3]],
  ['the leader has just refused', [{}, { cooldownUntilMs: NOW_MS + 1 }, {}], 1, 1, [1, 2, 3]],
  ['the cooldown has ended', [{}, { cooldownUntilMs: NOW_MS }, {}], 2, 2, [1, 2, 3]],
  ['the leader is far', [FAR, FAR, {}], 2, 3, [3]],
  ['the distances differ little', [{}, { distanceMs: 21 }, {}], 2, 2, [1, 2, 3]],
  ['a node is in an earlier term', [{ term: 4 }, DOWN, {}], 3, 3, [1, 3]],
  ['the only endpoint is a follower', [{}, {}, HOME], 3, 3, [1, 2, 3]],
  ['the only endpoint is far', [{}, {}, { ...HOME, ...FAR }], 3, 3, [1, 2]],
  ['the only endpoint is stopping', [{}, {}, { ...HOME, isRestarting: true }], 2, 2, [1, 2]],
  ['the only endpoint is not ready', [{}, {}, { ...HOME, ...UNREADY }], 2, 3, [1, 2]],
  ['the near node is not ready', [FAR, FAR, UNREADY], 2, 3, [1, 2]],
  ['no node is ready', [UNREADY, DOWN, { ...HOME, ...UNREADY }], 3, 3, [1, 3]],
  ['the last node is stopping', [DOWN, DOWN, { isRestarting: true }], 3, 3, []],
  ['only another cluster answers', [DOWN, DOWN, { clusterMatch: 'different' }], null, null, []],
];

for (const [situation, facts, requests, channels, watches] of ROWS) {
  test(`the client chooses its nodes when ${situation}`, (t) => {
    const nodes = facts.map((it, i) => ({ ...HEALTHY, id: i + 1, ...it }));
    const cluster = { leaderId: 2, term: 5 };
    t.deepEqual(
      {
        requests: chooseNode(nodes, cluster, NOW_MS)?.id ?? null,
        channels: chooseNearNode(nodes, cluster, NOW_MS)?.id ?? null,
        watches: listNearestNodes(nodes).map(({ id }) => id),
      },
      { requests, channels, watches },
    );
  });
}

test('the client judges a node by the checks of /readyz', (t) => {
  t.deepEqual(SERVING_CHECKS, READINESS_CHECKS);
});
