import test from 'ava';
import type { Hello } from '../../../lib/protocol/peer/handshake.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Member } from '../../../lib/raft/types.ts';
import { AddressBook, isAuxiliaryLink } from '../../../lib/server/peers/address-book.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { manualClock } from '../../support/manual-clock.ts';

const endpointsOf = (id: number, host = 'h') => ({
  peer: `tcp://${host}:${id}1`,
  client: `tcp://${host}:${id}2`,
  events: `tcp://${host}:${id}3`,
});
const member = (id: number, incarnation: number | null = null): Member => ({
  id,
  ...endpointsOf(id),
  incarnation,
});
const hello = (from: number, incarnation: number, host = 'h'): Hello => ({
  kind: 'Introduction',
  cluster: 'test',
  from,
  incarnation,
  ...endpointsOf(from, host),
});
const statusWith = (members: readonly Member[], index = 0): RaftStatus => {
  const configuration = bootstrapConfiguration(members);
  const configurations = [{ index, configuration }];
  return { configuration, configurationIndex: index, configurations } as unknown as RaftStatus;
};

/** Node 1 with these members; says whom it dials. */
function setUp(members: readonly Member[], configuredNodes: readonly (Member & object)[] = []) {
  const network = new FakeNetwork();
  const clock = manualClock(0);
  const identity = { cluster: 'test', node: 1, incarnation: 11 };
  const context = { network, clock, identity, configuredNodes, logger: SILENT };
  const peers = new AddressBook(context, statusWith(members));
  const dials = (): unknown[] =>
    network.peers.map(({ id, peer }) => [isAuxiliaryLink(id) ? 0 : id, peer]);
  return { peers, clock, dials };
}

test('all other members are dialled, and their mail is believed', (t) => {
  const { peers, dials } = setUp([member(1), member(2), member(3)]);
  t.deepEqual(dials(), [
    [2, 'tcp://h:21'],
    [3, 'tcp://h:31'],
  ]);
  t.is(peers.checkSender(2, 5), null);
  t.is(peers.checkSender(4, 5), 'server 4 is not a member');
});

test('of a member that is pinned only the mail of that very process is believed', (t) => {
  const { peers } = setUp([member(1), member(2, 22)]);
  t.is(peers.checkSender(2, 22), null);
  t.regex(peers.checkSender(2, 23) ?? '', /server 2 has other data .*: its disk was wiped, or two/);
});

test('until its log names this very node it believes whoever has the id of a member', (t) => {
  const { peers } = setUp([member(1, 10), member(2, 22), member(3)]);
  t.is(
    peers.checkSender(2, 23),
    null,
    'the entry is of a former node 1, and perhaps of a former node 2',
  );
  t.is(peers.member(1)?.incarnation, 10, 'that it is another one itself it knows');
  peers.onStatus(statusWith([member(2, 22)], 4));
  t.is(peers.checkSender(2, 23), null);
  const recorded = statusWith([member(1, 11), member(2, 23)], 5);
  peers.onStatus(recorded);
  t.is(peers.checkSender(2, 23), null);
  t.regex(peers.checkSender(2, 22) ?? '', /server 2 has other data/);
  const without = statusWith([member(2, 22)], 6);
  peers.onStatus({
    ...without,
    configurations: [...recorded.configurations, ...without.configurations],
  });
  t.regex(peers.checkSender(2, 23) ?? '', /server 2 has other data/, 'it was named before');
});

test('who leaves the configuration is still dialled for a while', (t) => {
  const { peers, clock, dials } = setUp([member(1), member(2), member(3)]);
  peers.onStatus(statusWith([member(1), member(2)], 5));
  t.deepEqual(dials().length, 2);
  t.is(peers.checkSender(3, 5), null);
  clock.advance(10_000);
  peers.removeExpired();
  t.deepEqual(dials(), [[2, 'tcp://h:21']]);
  t.is(peers.checkSender(3, 5), 'server 3 is not a member');
});

test('M30: whoever introduces itself to a node without a cluster is answered', (t) => {
  const { peers, dials } = setUp([]);
  t.true(peers.hasNoMembers);
  t.truthy(peers.checkSender(2, 22));
  peers.recordNonMemberHello(hello(2, 22), null);
  t.deepEqual(dials(), [[2, 'tcp://h:21']]);
  t.is(peers.checkSender(2, 22), null);
  t.truthy(peers.checkSender(2, 23));
});

test('a guest that is silent is forgotten, and there are never too many', (t) => {
  const { peers, clock, dials } = setUp([member(1)]);
  for (let id = 2; id < 40; id += 1) peers.recordNonMemberHello(hello(id, 1), null);
  t.is(dials().length, 16);
  clock.advance(10_000);
  peers.removeExpired();
  t.deepEqual(dials(), []);
});

test('a process that is not the member of its name is dialled aside, and the member where it is', (t) => {
  const { peers, dials } = setUp([member(1), member(2, 22)]);
  const nonMember = peers.recordNonMemberHello(hello(2, 23, 'elsewhere'), 'wiped');
  t.true(isAuxiliaryLink(nonMember.link));
  t.is(peers.findRecipient(nonMember.link), null);
  t.deepEqual(dials(), [
    [0, 'tcp://elsewhere:21'],
    [2, 'tcp://h:21'],
  ]);
  t.truthy(peers.checkSender(2, 23));
  t.is(peers.checkSender(2, 22), null);
});

test('who was refused is judged anew by the next configuration', (t) => {
  const { peers } = setUp([member(1), member(2, 22)]);
  peers.recordNonMemberHello(hello(2, 23), 'wiped');
  peers.onStatus(statusWith([member(1)], 4));
  t.deepEqual(peers.nonMembers, []);
});

test('a member that has moved is dialled where it says, until the configuration says it too', (t) => {
  const { peers, dials } = setUp([member(1), member(2)]);
  peers.recordMemberHello(hello(2, 22, 'new'));
  t.deepEqual(dials(), [[2, 'tcp://new:21']]);
  peers.onStatus(statusWith([member(1), { ...member(2), ...endpointsOf(2, 'new') }], 4));
  t.deepEqual(dials(), [[2, 'tcp://new:21']]);
  peers.recordMemberHello(hello(2, 22));
  t.deepEqual(dials(), [[2, 'tcp://h:21']]);
});

test('where the configuration file says otherwise both places are tried, until the member is met', (t) => {
  const configuredNodes = [member(1), { ...member(2), ...endpointsOf(2, 'file') }, member(7)];
  const { peers, dials } = setUp([member(1), member(2)], configuredNodes);
  t.deepEqual(dials(), [
    [0, 'tcp://file:21'],
    [2, 'tcp://h:21'],
  ]);
  peers.recordMemberHello(hello(2, 22, 'file'));
  t.deepEqual(dials(), [[2, 'tcp://file:21']]);
});
