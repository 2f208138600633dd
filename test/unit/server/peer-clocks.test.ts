import test from 'ava';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { PeerClocks } from '../../../lib/server/peers/peer-clocks.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { member } from './handshake-fixture.ts';

/** Returns the clocks of a node whose peers have not replied for a minute. */
function setUp() {
  const clock = manualClock();
  const requests: number[] = [];
  const peers = {
    members: [2, 3],
    connected: new Set([2, 3]),
    send: (_: unknown, { clockRequest }: { clockRequest: number }) => requests.push(clockRequest),
  };
  const stateMachine = { isKeyValueDatabase: true };
  const context = { clock, identity: { node: 1 }, logger: SILENT, stateMachine };
  const clocks = new PeerClocks(context as never, peers as never);
  clocks.onStatus({
    configuration: bootstrapConfiguration([1, 2, 3].map((id) => member(id))),
  } as never);
  for (let i = 0; i < 600; i += 1) clock.advance(100);
  requests.length = 0;
  return { clock, clocks, requests };
}

test('a leader that waits for the clocks of a majority asks for them at once', (t) => {
  const { clock, clocks, requests } = setUp();
  t.is(clocks.findOffsets(), null);
  t.deepEqual(requests, [clock.now()]);
  clocks.onReport({ from: 2, clock: { requestedAt: clock.now(), wallMs: clock.wall() } } as never);
  t.not(clocks.findOffsets(), null);
});

test('a leader repeats lost requests for the clocks several times a second, and others rarely', (t) => {
  const [leader, follower] = [setUp(), setUp()];
  for (let ms = 0; ms < 2000; ms += 20) {
    leader.clocks.findOffsets();
    for (const { clock } of [leader, follower]) clock.advance(20);
  }
  t.true(leader.requests.length >= 10 && leader.requests.length <= 50, `${leader.requests}`);
  t.true(follower.requests.length <= 1);
});
