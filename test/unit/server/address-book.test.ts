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
  kind: 'Hello',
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

/** Creates the address book of node 1. `dialedPeers` shows an auxiliary link as ID 0. */
function setUp(members: readonly Member[], configuredNodes: readonly (Member & object)[] = []) {
  const network = new FakeNetwork();
  const clock = manualClock(0);
  const identity = { cluster: 'test', node: 1, incarnation: 11 };
  const context = { network, clock, identity, configuredNodes, logger: SILENT };
  const addressBook = new AddressBook(context, statusWith(members));
  const dialedPeers = (): unknown[] =>
    network.peers.map(({ id, peer }) => [isAuxiliaryLink(id) ? 0 : id, peer]);
  return { addressBook, clock, dialedPeers };
}

test('the address book dials all other members and accepts their messages', (t) => {
  const { addressBook, dialedPeers } = setUp([member(1), member(2), member(3)]);
  t.deepEqual(dialedPeers(), [
    [2, 'tcp://h:21'],
    [3, 'tcp://h:31'],
  ]);
  t.is(addressBook.checkSender(2, 5), null);
  t.is(addressBook.checkSender(4, 5), 'node 4 is not a member');
});

test('a member with a pinned incarnation is accepted only with that incarnation', (t) => {
  const { addressBook } = setUp([member(1), member(2, 22)]);
  t.is(addressBook.checkSender(2, 22), null);
  t.regex(
    addressBook.checkSender(2, 23) ?? '',
    /incarnation mismatch: node 2 .*; its disk was wiped, or two/,
  );
});

test('a node ignores peer incarnations until its log names its own incarnation', (t) => {
  const { addressBook } = setUp([member(1, 10), member(2, 22), member(3)]);
  t.is(
    addressBook.checkSender(2, 23),
    null,
    'the entry names an earlier node 1, so its node 2 may be outdated too',
  );
  t.is(addressBook.member(1)?.incarnation, 10, 'the recorded incarnation of this node is kept');
  addressBook.onStatus(statusWith([member(2, 22)], 4));
  t.is(addressBook.checkSender(2, 23), null);
  const withSelf = statusWith([member(1, 11), member(2, 23)], 5);
  addressBook.onStatus(withSelf);
  t.is(addressBook.checkSender(2, 23), null);
  t.regex(addressBook.checkSender(2, 22) ?? '', /incarnation mismatch: node 2/);
  const withoutSelf = statusWith([member(2, 22)], 6);
  addressBook.onStatus({
    ...withoutSelf,
    configurations: [...withSelf.configurations, ...withoutSelf.configurations],
  });
  t.regex(
    addressBook.checkSender(2, 23) ?? '',
    /incarnation mismatch: node 2/,
    'an earlier configuration named this node',
  );
});

test('a removed member stays connected for ten seconds', (t) => {
  const { addressBook, clock, dialedPeers } = setUp([member(1), member(2), member(3)]);
  addressBook.onStatus(statusWith([member(1), member(2)], 5));
  t.deepEqual(dialedPeers().length, 2);
  t.is(addressBook.checkSender(3, 5), null);
  clock.advance(10_000);
  addressBook.removeExpired();
  t.deepEqual(dialedPeers(), [[2, 'tcp://h:21']]);
  t.is(addressBook.checkSender(3, 5), 'node 3 is not a member');
});

test('a node without a cluster dials and accepts any node that sends a hello', (t) => {
  const { addressBook, dialedPeers } = setUp([]);
  t.true(addressBook.hasNoMembers);
  t.truthy(addressBook.checkSender(2, 22));
  addressBook.recordNonMemberHello(hello(2, 22), null);
  t.deepEqual(dialedPeers(), [[2, 'tcp://h:21']]);
  t.is(addressBook.checkSender(2, 22), null);
  t.truthy(addressBook.checkSender(2, 23));
});

test('non-members are limited in number and expire when silent', (t) => {
  const { addressBook, clock, dialedPeers } = setUp([member(1)]);
  for (let id = 2; id < 40; id += 1) addressBook.recordNonMemberHello(hello(id, 1), null);
  t.is(dialedPeers().length, 16);
  clock.advance(10_000);
  addressBook.removeExpired();
  t.deepEqual(dialedPeers(), []);
});

test('a node with the wrong incarnation gets an auxiliary link, and the member keeps its own', (t) => {
  const { addressBook, dialedPeers } = setUp([member(1), member(2, 22)]);
  const nonMember = addressBook.recordNonMemberHello(
    hello(2, 23, 'elsewhere'),
    'IncarnationMismatch',
  );
  t.true(isAuxiliaryLink(nonMember.link));
  t.is(addressBook.findRecipient(nonMember.link), null);
  t.deepEqual(dialedPeers(), [
    [0, 'tcp://elsewhere:21'],
    [2, 'tcp://h:21'],
  ]);
  t.truthy(addressBook.checkSender(2, 23));
  t.is(addressBook.checkSender(2, 22), null);
});

test('rejected nodes are forgotten when the configuration changes', (t) => {
  const { addressBook } = setUp([member(1), member(2, 22)]);
  addressBook.recordNonMemberHello(hello(2, 23), 'IncarnationMismatch');
  addressBook.onStatus(statusWith([member(1)], 4));
  t.deepEqual(addressBook.nonMembers, []);
});

test('a member that has moved is dialed at its advertised address', (t) => {
  const { addressBook, dialedPeers } = setUp([member(1), member(2)]);
  addressBook.recordMemberHello(hello(2, 22, 'new'));
  t.deepEqual(dialedPeers(), [[2, 'tcp://new:21']]);
  addressBook.onStatus(statusWith([member(1), { ...member(2), ...endpointsOf(2, 'new') }], 4));
  t.deepEqual(dialedPeers(), [[2, 'tcp://new:21']]);
  addressBook.recordMemberHello(hello(2, 22));
  t.deepEqual(dialedPeers(), [[2, 'tcp://h:21']]);
});

test('the addresses in the log and the configuration file are both dialed until a hello arrives', (t) => {
  const configuredNodes = [member(1), { ...member(2), ...endpointsOf(2, 'file') }, member(7)];
  const { addressBook, dialedPeers } = setUp([member(1), member(2)], configuredNodes);
  t.deepEqual(dialedPeers(), [
    [0, 'tcp://file:21'],
    [2, 'tcp://h:21'],
  ]);
  addressBook.recordMemberHello(hello(2, 22, 'file'));
  t.deepEqual(dialedPeers(), [[2, 'tcp://file:21']]);
});
