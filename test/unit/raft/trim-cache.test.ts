import test from 'ava';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { append } from './builders.ts';
import { stableLeader, TestNode } from './test-node.ts';

const PAYLOAD = Buffer.alloc(600_000);
/** One entry fits in a message, and six fit in the cache. */
const settings = {
  messageBytesMax: 700_000,
  windowBytesMax: 4_000_000,
  uncommittedBytesMax: 1 << 30,
};

/** Commits `count` large entries, which the given followers acknowledge. */
function commit(n1: TestNode, count: number, followers: readonly number[]): void {
  for (let i = 0; i < count; i += 1) {
    n1.turn({ kind: 'Proposed', proposals: [{ requestId: i, payload: PAYLOAD }] });
    n1.sync();
    for (const id of followers) n1.receiveAck(id);
  }
}

function countCached({ output }: TestNode): number {
  const { log } = output.state;
  return log.last.index + 1 - log.firstCached;
}

test('a leader without followers caches no applied entry', (t) => {
  const n1 = stableLeader({ voters: [1], settings });
  commit(n1, 5, []);
  t.deepEqual([n1.status.commit, countCached(n1)], [6, 0]);
});

test('a leader caches the entries that a follower lacks, until it has caught up', (t) => {
  const n1 = stableLeader({ settings });
  commit(n1, 5, [2]);
  t.true(n1.output.state.log.firstCached <= 2);
  commit(n1, 20, [2]);
  t.true(countCached(n1) * PAYLOAD.length <= 1.25 * settings.windowBytesMax);
  commit(n1, 2, [3, 2]);
  t.true(countCached(n1) <= 2);
});

test('a follower caches no more applied entries than fill two messages', (t) => {
  const n2 = new TestNode(2, { log: '1', settings });
  for (let index = 2; index <= 6; index += 1) {
    const entries = [makeEntry(index, 1, 'command', PAYLOAD)];
    n2.receive(1, { ...append(1, `${index - 1}/1`, '', index), entries });
    n2.sync();
  }
  t.deepEqual([n2.status.commit, countCached(n2)], [6, 1]);
});

test('the cache stays full in the replay of release 0.7', (t) => {
  const n1 = stableLeader({ voters: [1], settings: { ...settings, releasesEntries: false } });
  commit(n1, 5, []);
  t.is(countCached(n1), 6);
});
