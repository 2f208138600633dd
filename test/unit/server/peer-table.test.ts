import test from 'ava';
import { decodeFields, FieldReader, tryDecodeFields } from '../../../lib/protocol/codec.ts';
import { decodePeerMessage, type PeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import { REPORT } from '../../../lib/protocol/peer/node-report.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { answerMachineRequest, PeerTable } from '../../../lib/server/peers/peer-table.ts';
import type { Deployment } from '../../../lib/storage/state-machine-hooks.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { FULL_REPORT } from '../protocol/report-fixture.ts';

const { space, machine } = FULL_REPORT;

function statusOf(ids = [1, 2]): RaftStatus {
  return { configuration: { members: ids.map((id) => ({ id })) } } as unknown as RaftStatus;
}

/** Creates the tables of nodes 1 and 2. Only node 1 sends. */
function createPair() {
  const clock = manualClock();
  const sent: PeerMessage[] = [];
  const identityOf = (node: number) => ({ cluster: 'test', node, incarnation: 1 });
  const toPeer = (node: number, frames: readonly Uint8Array[]): boolean => {
    const message = decodePeerMessage(frames, identityOf(node), { recordBytes: 0 });
    if (typeof message === 'string') throw new Error(message);
    sent.push(message);
    receiver.receive(message);
    return true;
  };
  const sender = new PeerTable({ clock, identity: identityOf(1), network: { toPeer } });
  const receiver = new PeerTable({ clock, identity: identityOf(2), network: { toPeer } });
  sender.onStatus(statusOf());
  receiver.onStatus(statusOf());
  return { clock, sent, sender, receiver };
}

test('one NodeReport carries every field', (t) => {
  const { sender, sent } = createPair();
  sender.send([2], FULL_REPORT);
  t.deepEqual(sent, [{ kind: 'NodeReport', from: 1, incarnation: 1, report: FULL_REPORT }]);
});

test('each field expires on its own', (t) => {
  const { clock, sender, receiver } = createPair();
  const read = () => [receiver.collect('space').get(1)?.files, receiver.get(1, 'isSpare')];
  sender.send([2], { space });
  clock.advance(4000);
  sender.send([2], { isSpare: false });
  t.deepEqual(read(), [space.files, false]);
  clock.advance(1000);
  t.deepEqual(read(), [undefined, false]);
  sender.send([2], { isSpare: true });
  t.deepEqual(read(), [undefined, true]);
});

test('a report outlasts a membership change, but not its link or its member', (t) => {
  const { sender, receiver } = createPair();
  const isKeptAfter = (event: () => void): boolean => {
    sender.send([2], { space });
    event();
    return receiver.get(1, 'space') !== null;
  };
  t.true(isKeptAfter(() => receiver.onStatus(statusOf([1, 2, 3]))));
  t.false(isKeptAfter(() => receiver.onLink({ peer: 1, up: false })));
  t.false(isKeptAfter(() => receiver.onStatus(statusOf([2, 3]))));
  t.false(isKeptAfter(() => {}));
});

test('a node answers a machine request', (t) => {
  const { sender, receiver } = createPair();
  const report = (wantsTrial: boolean) => ({ ...machine, canApply: wantsTrial ? 3 : 0 });
  const versions = (['report', 'trial'] as const).map((machineRequest) => {
    answerMachineRequest(sender, { report } as Deployment, { from: 2, machineRequest });
    return receiver.get(1, 'machine')?.canApply;
  });
  t.deepEqual(versions, [0, 3]);
});

test('a long upgrade error is truncated, even within a surrogate pair', (t) => {
  const { sender, receiver } = createPair();
  sender.send([2], { machine: { ...machine, upgradeError: `x${'😀'.repeat(100_000)}` } });
  t.is(receiver.get(1, 'machine')?.upgradeError?.length, 4096);
});

test('a report may have unknown fields, but no malformed ones', (t) => {
  const fields = ['constructor', [1, {}], 'isSpare', [true]];
  t.deepEqual(decodeFields(REPORT, new FieldReader(fields)), { isSpare: true });
  const malformed = [['isSpare'], ['isSpare', [1]], ['isSpare', [true, true]]];
  t.deepEqual(
    malformed.map((items) => tryDecodeFields(REPORT, new FieldReader(items))),
    [
      'a field is not a name followed by an array',
      'isSpare is not true or false',
      'unexpected extra fields: 1',
    ],
  );
});
